/** Dead letters: totals by reason, and the latest samples. */
import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { ClusterView, DeadLetterView } from '../server/view.ts'
import { amount, clock, sum } from '../../problems/format.ts'
import { groupBy } from '../../problems/evidence.ts'
import type { DeadReason } from '../../common/model/dead-letter.ts'
import { FLOW_CHANNEL } from '../../common/model/channel.ts'
import { topicsOf } from './activity.tsx'
import { useChoice } from './choices.tsx'
import { useNames } from './hosts.tsx'
import { Badge, Panel, Scroll } from './parts.tsx'
import { Filter, matches } from './table.tsx'

const REASONS_OF_A_STALL: readonly DeadReason[] = ['peer-timeout', 'peer-removed']

export function DeadLetters({ view }: { readonly view: ClusterView }): VNode {
  // Freeze the list while an entry is open, so that new dead letters do not push it away.
  const [held, setHeld] = useState<readonly DeadLetterView[] | undefined>(undefined)
  const [filter] = useChoice('letters.filter')
  const { label } = useNames()
  const letters = held ?? view.deadLetters
  const shown = letters.filter(({ from, to, reason, channel }) =>
    matches(filter, [label(from), to && label(to), reason, channel]),
  )
  const onToggle = (): void =>
    setHeld(document.querySelector('.letter[open]') ? letters : undefined)
  // A filter can remove the open entry, which fires no toggle event.
  useEffect(onToggle, [filter])
  const counts = view.nodes.flatMap(({ status }) => status?.deadCounts ?? [])
  const stalls = REASONS_OF_A_STALL.filter((one) => counts.some(({ reason }) => reason === one))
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
      {stalls.length > 0 && topicsOf(view.nodes).length > 0 && (
        <p>
          The topic messages of {FLOW_CHANNEL} rows with {stalls.join(' or ')} may still arrive when
          their node is back. Topics shows the known drops.
        </p>
      )}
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
