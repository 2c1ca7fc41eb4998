/** Finds the envelopes of a failure that have not arrived, and that no fault on envelopes explains. */
import { isLibraryChannel } from '../../../common/model/channel.ts'
import type { DeadReason } from '../../../common/model/dead-letter.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { SentEvent, TraceEvent } from '../../../node/recording/trace-event.ts'
import type { AnnotatedEvent } from '../run/causal-history.ts'
import { fateOf } from '../../simulation/envelopes/message-name.ts'
import { pidsOf } from '../../simulation/faults/check-fault.ts'
import { parseFault } from '../../simulation/faults/fault-syntax.ts'
import type { Delay, Fault } from '../../simulation/faults/fault.ts'

/** The faults that neither lose nor hold up what has been sent. */
const HARMLESS = new Set<Fault['type']>(['skew', 'disk', 'timeout', 'call', 'role'])
/** An exponential delay exceeds this many times its mean in less than 1% of the trips. */
const MEANS_MAX = 5

/** An envelope that had not arrived at the violation. */
export interface Loss {
  /** Whether it was sent so late that it may still be on its way. */
  readonly isInFlight: boolean
  /** Set if it became a dead letter. */
  readonly reason?: DeadReason | undefined
}

/** An envelope between its send and its arrival. */
interface Pending {
  readonly sent: SentEvent
  /** The number of faults before the send. */
  readonly faults: number
  readonly wasReceiverDown: boolean
  isHit?: true
  reason?: DeadReason
}

/** The envelopes with one id. Dead letters are apart, so that a search need not pass them all. */
interface Queue {
  readonly living: Pending[]
  readonly dead: Pending[]
}

/**
 * Returns the losses of a whole run by their sends.
 *
 * @param endMs the time of its violation
 * @param delay that of a path without a fault
 */
export function lossesIn(
  run: readonly AnnotatedEvent[],
  endMs: number,
  delay: Delay | undefined,
): ReadonlyMap<TraceEvent, Loss> {
  /** A key has a queue, because the retries of a request share their `msgId`. */
  const queues = new Map<string, Queue>()
  /** For each fault so far, the nodes that it names. One without any affects all. */
  const faults: (readonly Pid[])[] = []
  const down = new Set<Pid>()
  const isUndisturbed = ({ sent, faults: before, wasReceiverDown, reason }: Pending): boolean =>
    !reason &&
    !wasReceiverDown &&
    faults
      .slice(before)
      .every((pids) => pids.length > 0 && !pids.includes(sent.pid) && !pids.includes(sent.to))
  /** The longest trip without a fault. */
  let delayMs = longestMsOf(delay)
  for (const { event, messageKey } of run) {
    if (event.type === 'crashed') down.add(event.pid)
    if (event.type === 'started') down.delete(event.pid)
    if (event.type === 'fault' && messageKey === undefined) {
      const parts = event.fault.split(';').flatMap(parseFault)
      faults.push(...parts.filter(({ type }) => !HARMLESS.has(type)).map(pidsOf))
    }
    if (messageKey === undefined) continue
    const queue = queues.get(messageKey) ?? { living: [], dead: [] }
    queues.set(messageKey, queue)
    if (event.type === 'sent')
      queue.living.push({ sent: event, faults: faults.length, wasReceiverDown: down.has(event.to) })
    else if (event.type === 'fault') {
      const hit = findIn(queue, ({ isHit, sent }) => !isHit && !isLibraryChannel(sent.channel))
      if (hit === undefined) continue
      hit.isHit = true
      if (['dropped', 'lost'].includes(fateOf(event.fault))) removeFrom(queue, hit)
    } else if (event.type === 'dead' || event.type === 'received') {
      const first = findIn(queue, ({ sent }) => sent.channel === event.channel)
      if (first === undefined) continue
      removeFrom(queue, first)
      if (event.type === 'dead') {
        first.reason = event.reason
        queue.dead.push(first)
      }
      if (!first.isHit && isUndisturbed(first))
        delayMs = Math.max(delayMs, event.atMs - first.sent.atMs)
    }
  }
  const losses = new Map<TraceEvent, Loss>()
  for (const pending of [...queues.values()].flatMap(({ living, dead }) => living.concat(dead))) {
    const { sent, reason, isHit } = pending
    const isInFlight = isUndisturbed(pending) && sent.atMs + delayMs >= endMs
    if (reason || !isHit) losses.set(sent, { isInFlight, reason })
  }
  return losses
}

/** A dead letter whose outcome is unknown may still arrive, so those are searched too. */
function findIn({ living, dead }: Queue, matches: (one: Pending) => boolean): Pending | undefined {
  return living.find(matches) ?? dead.find(matches)
}

function removeFrom({ living, dead }: Queue, pending: Pending): void {
  const list = pending.reason === undefined ? living : dead
  list.splice(list.indexOf(pending), 1)
}

function longestMsOf(delay: Delay = { kind: 'fixed', ms: 1 }): number {
  if (delay.kind === 'exponential') return MEANS_MAX * delay.meanMs
  return delay.kind === 'fixed' ? delay.ms : delay.toMs
}

/** Describes a loss, as in `does not arrive at 3: expired`. The receivers are optional. */
export function lossText({ isInFlight, reason }: Loss, receivers?: string): string {
  if (isInFlight) return `is still in flight${receivers ? ` to ${receivers}` : ''}`
  return `does not arrive${receivers ? ` at ${receivers}` : ''}${reason ? `: ${reason}` : ''}`
}

/** Describes the losses among the copies of a message, with one note for those that are alike. */
export function lossNotes(
  copies: readonly { readonly sent: SentEvent; readonly loss?: Loss | undefined }[],
): readonly string[] {
  const notes = copies.flatMap(({ loss }) => {
    if (loss === undefined) return []
    const alike = copies.filter((copy) => copy.loss && lossText(copy.loss) === lossText(loss))
    return lossText(loss, alike.map(({ sent }) => sent.to).join(', '))
  })
  return [...new Set(notes)]
}
