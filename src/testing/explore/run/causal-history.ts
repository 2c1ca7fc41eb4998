/** The causal history of a violation: the events that happened before it (Lamport, 1978). */
import type { Incarnation } from '../../../common/model/envelope.ts'
import type {
  NodeTraceEvent,
  TraceEvent,
  TraceEventOf,
} from '../../../node/recording/trace-event.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { isLostToIsolation } from '../../simulation/envelopes/message-name.ts'
import { outputName } from './run-plan.ts'
import { textOf } from '../../values.ts'
import { isUnsent } from '../../simulation/run-stats/unsent.ts'

const LOSING_CRASH = /^crash (\d+) losing /
const LATE_START = /^late-start (\d+)$/

/** The events that a violation depends on, in chronological order, and their counts by kind. */
export interface CausalHistory {
  readonly events: readonly TraceEvent[]
  readonly faults: number
  readonly sends: number
  readonly timers: number
  /** The calls of fakes, and their callbacks. */
  readonly calls: number
}

/** The envelope that a fault has hit. */
export type HitEnvelope = NonNullable<TraceEventOf<'fault'>['envelope']>

/** A trace event, with keys that relate it to other events. */
export interface AnnotatedEvent {
  readonly event: TraceEvent
  /** Identifies the message of a `sent`, `dead` or `received` event, or of an envelope fault. */
  readonly messageKey?: string
  /** The name of an `output` event, as used in `PlanRunOptions.hiddenOutputs`. */
  readonly outputName?: string
  /** The value of an `output` event as JSON, with all numbers replaced by 0. */
  readonly pattern?: string
}

/** Annotates the events of a trace up to the violation. */
export function annotate(trace: readonly TraceEvent[]): readonly AnnotatedEvent[] {
  const incarnations = new Map<Pid, Incarnation>()
  const knownIncarnations = new Set<Incarnation>()
  const outputCounts = new Map<string, number>()
  /** Number of restarts per process. A first start precedes the trace, or is a `late-start`. */
  const startCounts = new Map<Pid, number>()
  const nextIndex = (key: string): number => {
    const count = outputCounts.get(key) ?? 0
    outputCounts.set(key, count + 1)
    return count
  }
  // Leave out of the key an incarnation that began before the trace. It has no `started` event, so
  // the keys of its sends lack it too.
  const keyOf = ({ from, incarnation, to, msgId }: HitEnvelope): string =>
    `${from} ${knownIncarnations.has(incarnation) ? incarnation : ''} ${to} ${msgId}`
  const annotatedEvents: AnnotatedEvent[] = []
  for (const event of trace) {
    if (event.type === 'violated') break
    switch (event.type) {
      case 'started':
        incarnations.set(event.pid, event.incarnation)
        knownIncarnations.add(event.incarnation)
        if (event.isReopened) break
        startCounts.set(event.pid, (startCounts.get(event.pid) ?? 0) + 1)
        annotatedEvents.push({ event })
        break
      case 'sent':
      case 'dead': {
        const incarnation = incarnations.get(event.pid) ?? ''
        const messageKey = `${event.pid} ${incarnation} ${event.to} ${event.msgId}`
        annotatedEvents.push({ event, messageKey })
        break
      }
      case 'received':
        annotatedEvents.push({ event, messageKey: keyOf({ ...event, to: event.pid }) })
        break
      case 'fault': {
        // Offset the `started` event that follows a `late-start`, because it is not a restart.
        const latePid = LATE_START.exec(event.fault)?.[1]
        if (latePid !== undefined) startCounts.set(Number(latePid), -1)
        annotatedEvents.push(
          event.envelope ? { event, messageKey: keyOf(event.envelope) } : { event },
        )
        break
      }
      case 'output': {
        const restarts = startCounts.get(event.pid) ?? 0
        const index = nextIndex(`${event.pid} ${restarts}`)
        annotatedEvents.push({
          event,
          outputName: outputName(event.pid, restarts, index),
          pattern: textOf(event.value).replaceAll(/\d+/g, '0'),
        })
        break
      }
      default:
        annotatedEvents.push({ event })
    }
  }
  return annotatedEvents
}

/**
 * Returns the causal history of the root events, which are the events that the violation is about.
 *
 * It contains the earlier events of a root's process and, for each message received, the sender's
 * events before the send. It also contains the lost messages of a root's process, because their
 * absence may be the cause. All faults are included, since a shrunk plan has only faults that
 * matter.
 * @param isRoot selects the root events. Without any, the history is the whole trace
 * @param violatedMs if later than the last root and fault, the history is also the whole trace
 */
export function causalHistoryOf(
  annotatedEvents: readonly AnnotatedEvent[],
  isRoot: (annotatedEvent: AnnotatedEvent) => boolean,
  violatedMs = 0,
): CausalHistory {
  const rootPids = new Set(annotatedEvents.filter(isRoot).map(({ event }) => pidOf(event)))
  // Include everything if a fake was called after the last root, because the check may have read
  // the fake's state.
  const lastCall = annotatedEvents.findLastIndex(({ event }) => event.type === 'call')
  const lastRoot = annotatedEvents.findLastIndex(isRoot)
  // Include everything if the violation comes after the last root and fault, as a missed deadline
  // does. Its cause is whatever happened instead.
  const lastFault = annotatedEvents.findLastIndex(({ event }) => event.type === 'fault')
  const isOverdue = violatedMs > (annotatedEvents[Math.max(lastRoot, lastFault)]?.event.atMs ?? 0)
  const includesAll = rootPids.size === 0 || lastCall > lastRoot || isOverdue
  const activePids = new Set<Pid>()
  const awaitedKeys = new Set<string>()
  const lostKeys = lostMessageKeys(annotatedEvents)
  const events: TraceEvent[] = []
  let faults = 0
  let sends = 0
  let timers = 0
  let calls = 0
  const activeFakes = new Set<string>()
  for (const annotatedEvent of annotatedEvents.toReversed()) {
    const { event, messageKey = '' } = annotatedEvent
    if (event.type === 'violated') continue
    if (event.type === 'fault') {
      if (!isLostToIsolation(event)) faults++
      if (event.envelope !== undefined) awaitedKeys.add(messageKey)
      // If a crash loses messages, include the crashed process, so that the diagram shows their
      // sends.
      const senderText = LOSING_CRASH.exec(event.fault)?.[1]
      if (senderText !== undefined) activePids.add(Number(senderText))
      events.push(event)
      continue
    }
    const isMistake = event.type === 'dead' && isUnsent(event)
    if (includesAll || isMistake || isRoot(annotatedEvent)) activePids.add(event.pid)
    if (event.type === 'call' || event.type === 'callback') {
      // A call of a fake depends on all earlier calls of that fake, by any process.
      const [fake = ''] = event.name.split('.')
      if (event.type === 'call' && activeFakes.has(fake)) activePids.add(event.pid)
      if (!activePids.has(event.pid)) continue
      activeFakes.add(fake)
      calls++
      events.push(event)
      continue
    }
    if (event.type === 'sent' && awaitedKeys.has(messageKey)) activePids.add(event.pid)
    // Keep the lost messages of a root's process: they may explain why it received nothing later.
    const wasLost = lostKeys.has(messageKey) && rootPids.has(event.pid)
    if (!activePids.has(event.pid) && !wasLost) continue
    switch (event.type) {
      case 'sent':
        // In a partial history, keep a send only if the message was lost, hit by a fault, or
        // received within the history.
        if (!awaitedKeys.has(messageKey) && !includesAll && !lostKeys.has(messageKey)) continue
        sends++
        break
      case 'received':
        awaitedKeys.add(messageKey)
        break
      case 'timer':
        timers++
        break
      default:
    }
    if (isMistake || isRendered(event)) events.push(event)
  }
  return { events: events.toReversed(), faults, sends, timers, calls }
}

function pidOf(event: TraceEvent): Pid | undefined {
  return 'pid' in event ? event.pid : undefined
}

/** Returns the keys of messages that never arrived, and are too old to be still in flight. */
function lostMessageKeys(annotatedEvents: readonly AnnotatedEvent[]): ReadonlySet<string> {
  const sentAt = new Map<string, number>()
  let maxDelayMs = 0
  let endMs = 0
  for (const { event, messageKey = '' } of annotatedEvents) {
    endMs = event.atMs
    if (event.type === 'sent') sentAt.set(messageKey, event.atMs)
    if (event.type !== 'received') continue
    maxDelayMs = Math.max(maxDelayMs, event.atMs - (sentAt.get(messageKey) ?? event.atMs))
    sentAt.delete(messageKey)
  }
  const lost = [...sentAt].filter(([, atMs]) => atMs + maxDelayMs < endMs)
  return new Set(lost.map(([messageKey]) => messageKey))
}

const NOT_RENDERED: ReadonlySet<string> = new Set(['link', 'peers', 'dead', 'closed'])

function isRendered(event: NodeTraceEvent): boolean {
  return !NOT_RENDERED.has(event.type)
}
