/** The building blocks of the panels. */
import type { ComponentChildren, VNode } from 'preact'

export type Tone = 'good' | 'warn' | 'bad' | 'quiet'

interface Parent {
  readonly children: ComponentChildren
}

interface PanelProps extends Parent {
  readonly title: string
  readonly note?: string
  readonly tools?: ComponentChildren
}

export function Panel({ title, note, tools, children }: PanelProps): VNode {
  return (
    <section class="panel" aria-label={title}>
      <div class="heading">
        <h2>{title}</h2>
        <p class="muted">{note}</p>
        <div class="tools">{tools}</div>
      </div>
      {children}
    </section>
  )
}

export function Badge({ tone, children }: Parent & { readonly tone: Tone }): VNode {
  return <span class={`badge ${tone}`}>{children}</span>
}

interface ChoiceProps extends Parent {
  readonly group: string
  readonly label: string
  readonly isChosen: boolean
  readonly choose: () => void
}

/** The first cell of a selectable row. */
export function Choice({ group, label, isChosen, choose, children }: ChoiceProps): VNode {
  return (
    <label>
      <input type="radio" name={group} aria-label={label} checked={isChosen} onChange={choose} />
      {children}
    </label>
  )
}

/** An area that the keyboard can scroll. */
export function Scroll({ children }: Parent): VNode {
  return (
    <div class="scroll" tabIndex={0}>
      {children}
    </div>
  )
}

/** Text that wraps at spaces, and not at the hyphens and slashes inside a name. */
export function Words({ text }: { readonly text: string }): VNode {
  if (!/[-/]/.test(text)) return <>{text}</>
  const parts = text.split(/( )/)
  return (
    <span>
      {parts.map((part) => (/[-/]/.test(part) ? <span class="word">{part}</span> : part))}
    </span>
  )
}
