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

interface TableProps extends Parent {
  readonly texts: readonly string[]
  /** The columns after those of `texts`, which are aligned to the right. */
  readonly numbers: readonly string[]
}

export function Table({ texts, numbers, children }: TableProps): VNode {
  return (
    <table class="list">
      <thead>
        <tr>
          {texts.map((name) => (
            <th scope="col">{name}</th>
          ))}
          {numbers.map((name) => (
            <th scope="col" class="number">
              {name}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>{children}</tbody>
    </table>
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
