/**
 * Converts a node's trace events to the marks of one lane: `inbox`, `output`, `links` or `dead`.
 */
import type { NodeTraceEvent, TraceEvent, TraceEventOf } from '../../node/recording/trace-event.ts'
import type { LinkState } from '../../common/model/peer.ts'
import type { Pid } from '../../common/model/pid.ts'
import { applyToLinks } from '../../node/recording/link-states.ts'

/** The kinds of lanes of a node. */
export type LaneKind = 'inbox' | 'output' | 'links' | 'dead'

/** A mark on a lane, with its frame. */
export type LaneMark<T> =
  | { readonly frame: number; readonly kind: 'next'; readonly value: T }
  | { readonly frame: number; readonly kind: 'complete' }

/** Maps the events of each kind of lane to values. */
export interface LaneValues<T> {
  readonly inbox: (event: TraceEventOf<'received'>) => T
  readonly output: (event: TraceEventOf<'output'>) => T
  /** @param changes the latest state of each peer whose link changed in the frame */
  readonly links: (changes: Readonly<Record<Pid, string>>) => T
  readonly dead: (event: TraceEventOf<'dead'>) => T
}

/** The type of event that each kind of lane shows, apart from the node's `closed` event. */
export const EVENT_TYPES: Readonly<Record<LaneKind, NodeTraceEvent['type']>> = {
  inbox: 'received',
  output: 'output',
  links: 'link',
  dead: 'dead',
}

/** Tolerance for floating-point error, in frames. */
const EPSILON = 1e-6

/** Returns the frame of a time, counted from `fromMs`. */
export function frameAt(atMs: number, fromMs: number, frameMs: number): number {
  return Math.floor((atMs - fromMs) / frameMs + EPSILON)
}

/**
 * Returns the marks of one lane of a node.
 *
 * @param events a trace, or a part of it
 * @param frame returns the frame of an event
 */
export function laneMarks<T>(
  kind: LaneKind,
  pid: Pid,
  events: readonly TraceEvent[],
  frame: (event: TraceEvent) => number,
  values: LaneValues<T>,
): readonly LaneMark<T>[] {
  const nodeEvents = events.filter(
    (event): event is NodeTraceEvent => 'pid' in event && event.pid === pid,
  )
  if (kind === 'links') return linkMarks(nodeEvents, frame, values)
  return nodeEvents.flatMap((event): readonly LaneMark<T>[] => {
    const at = frame(event)
    // A close completes only the inbox lane. The other lanes end with the test.
    if (event.type === 'closed') return kind === 'inbox' ? [{ frame: at, kind: 'complete' }] : []
    if (event.type !== EVENT_TYPES[kind]) return []
    if (event.type === 'received') return [{ frame: at, kind: 'next', value: values.inbox(event) }]
    if (event.type === 'output') return [{ frame: at, kind: 'next', value: values.output(event) }]
    // Skip an envelope that could not be encoded. It was never sent, so it has no letter.
    if (event.type === 'dead' && event.detail !== undefined) return []
    if (event.type === 'dead') return [{ frame: at, kind: 'next', value: values.dead(event) }]
    return []
  })
}

function linkMarks<T>(
  nodeEvents: readonly NodeTraceEvent[],
  frame: (event: TraceEvent) => number,
  { links }: LaneValues<T>,
): readonly LaneMark<T>[] {
  const frames = new Map<number, Record<Pid, string>>()
  const states = new Map<Pid, LinkState>()
  for (const event of nodeEvents) {
    if (event.type === 'peers') applyToLinks(states, event)
    // Skip a link event in which only the reason has changed.
    if (event.type !== 'link' || applyToLinks(states, event) === event.state) continue
    const at = frame(event)
    frames.set(at, { ...frames.get(at), [event.peer]: event.state })
  }
  return [...frames].map(([at, changes]) => ({ frame: at, kind: 'next', value: links(changes) }))
}
