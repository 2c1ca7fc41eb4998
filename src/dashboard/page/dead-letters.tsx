/** Dead letters: totals by reason, and the latest samples. */
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { ClusterView, DeadLetterView } from '../server/view.ts'
import { amount, clock, sum } from '../../problems/format.ts'
import { groupBy } from '../../problems/evidence.ts'
import { useChoice } from './choices.tsx'
import { useNames } from './hosts.tsx'
import { Badge, Panel, Scroll } from './parts.tsx'
import { Filter, matches } from './table.tsx'

export function DeadLetters({ view }: { readonly view: ClusterView }): VNode {
  // New dead letters must not push away the one that is being read.
  const [held, setHeld] = useState<readonly DeadLetterView[] | undefined>(undefined)
  const [filter] = useChoice('letters.filter')
  const { label } = useNames()
  const letters = held ?? view.deadLetters
  const shown = letters.filter(({ from, to, reason, channel }) =>
    matches(filter, [label(from), to && label(to), reason, channel]),
  )
  const onToggle = (): void =>
    setHeld(document.querySelector('.letter[open]') ? letters : undefined)
  const counts = view.nodes.flatMap(({ status }) => status?.deadCounts ?? [])
  if (counts.length + letters.length === 0) {
    return (
      <Panel title="Dead letters">
        <p class="empty">No node reports a dead letter.</p>
      </Panel>
    )
  }
  return (
    <Panel
      title="Dead letters"
      note={held ? 'Paused while a sample is open' : 'Totals and latest samples'}
      tools={<Filter name="letters" />}
    >
      <p class="badges">
        {[...groupBy(counts, ({ reason }) => reason)].map(([reason, all]) => (
          <Badge tone="warn">
            {amount(sum(all.map(({ count }) => count)))} {reason}
          </Badge>
        ))}
      </p>
      <Scroll>
        {shown.map(({ id, atMs, from, to, reason, outcome, channel, detail, content }) => (
          <details key={id} class="letter" onToggle={onToggle}>
            <summary>
              <span class="muted">{clock(atMs)}</span>{' '}
              <span>
                {label(from)} → {to === undefined ? '?' : label(to)}
              </span>{' '}
              <span>{reason}</span> <span class="muted">{channel}</span>
            </summary>
            <p>
              {outcome === 'unknown' ? 'It may have arrived.' : 'It was not delivered.'} {detail}
            </p>
            {content === undefined ? (
              <p class="muted">Node {label(from)} does not allow payloads.</p>
            ) : (
              <pre>{content}</pre>
            )}
          </details>
        ))}
      </Scroll>
    </Panel>
  )
}
