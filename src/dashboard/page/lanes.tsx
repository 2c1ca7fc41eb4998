/**
 * Marble diagram lanes: one per peer, with sent envelopes above the line and received ones below.
 */
import type { VNode } from 'preact'
import type { Marble } from '../server/view.ts'
import { NodeName } from './hosts.tsx'
import type { LinkStatus } from '../../status/node-status.ts'
import { amount } from '../../problems/format.ts'
import { hasFailed } from '../../problems/evidence.ts'

/** The time span that a lane shows. */
export const WINDOW_MS = 10_000
/** The spacing between the marbles of a burst. A marble moves by at most `SHIFT_MS_MAX`. */
const GAP_MS = 80
const SHIFT_MS_MAX = 3 * GAP_MS
/** Positions are relative to the last full hour, to stay within CSS number precision. */
const ORIGIN_MS = 3_600_000

interface LaneProps {
  readonly peer: number
  readonly link: LinkStatus | undefined
  readonly marbles: readonly Marble[]
  readonly nowMs: number
  readonly selected: Marble | undefined
  readonly select: (marble: Marble) => void
}

export function titleOf({ type, peer, re, isError }: Marble): string {
  const kind =
    type === 'dead'
      ? 'Dead letter'
      : isError
        ? 'Error reply'
        : re === undefined
          ? 'Message'
          : 'Reply'
  return `${kind} ${type === 'received' ? 'from' : 'to'} node ${peer}`
}

export function Lane({ peer, link, marbles, nowMs, selected, select }: LaneProps): VNode {
  const [, state, inFlight = 0, roundTripMs] = link ?? []
  const originMs = nowMs - (nowMs % ORIGIN_MS)
  const percent = (ms: number): string => `${(100 * ms) / WINDOW_MS}%`
  const lastMs = { sent: 0, received: 0, dead: 0 }
  const place = ({ type, atMs }: Marble): string => {
    lastMs[type] = Math.min(Math.max(atMs, lastMs[type] + GAP_MS), atMs + SHIFT_MS_MAX)
    return percent(lastMs[type] - originMs)
  }
  const tabStop = selected && marbles.includes(selected) ? selected : marbles.at(-1)
  const note = typeof roundTripMs === 'number' ? amount(roundTripMs, ' ms') : state
  return (
    <div class={hasFailed(state) ? 'lane bad' : 'lane'} role="toolbar" aria-label={`Peer ${peer}`}>
      <p>
        <NodeName pid={peer} prefix="Peer " />
        <small class="muted">
          {note}
          {inFlight > 0 && ` · ${amount(inFlight)} in flight`}
        </small>
      </p>
      <div class="track" onKeyDown={moveFocus}>
        <div
          key={originMs}
          style={{ translate: percent(originMs + WINDOW_MS - SHIFT_MS_MAX - nowMs) }}
        >
          {marbles.map((marble) => (
            <button
              key={marble.id}
              class={`marble ${marble.type} ${marble.re === undefined ? '' : 'reply'} ${marble.isError ? 'failed' : ''}`}
              style={{ left: place(marble) }}
              title={titleOf(marble)}
              aria-current={marble === selected}
              tabIndex={marble === tabStop ? 0 : -1}
              onPointerDown={() => select(marble)}
              onFocus={() => select(marble)}
            />
          ))}
        </div>
      </div>
    </div>
  )
}

function moveFocus(event: KeyboardEvent): void {
  const { previousSibling, nextSibling, parentNode } = event.target as HTMLElement
  const targets: Record<string, unknown> = {
    ArrowLeft: previousSibling,
    ArrowRight: nextSibling,
    Home: parentNode?.firstChild,
    End: parentNode?.lastChild,
  }
  const target = targets[event.key]
  if (target !== undefined) event.preventDefault()
  if (target instanceof HTMLElement) target.focus()
}
