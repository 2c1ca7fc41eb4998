/**
 * Finds the envelopes that had not arrived by the violation, although no envelope fault explains
 * why.
 */
import { isLibraryChannel } from '../../../common/model/channel.ts'
import type { DeadReason } from '../../../common/model/dead-letter.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { SentEvent, TraceEvent } from '../../../node/recording/trace-event.ts'
import type { AnnotatedEvent } from '../run/causal-history.ts'
import { fateOf } from '../../simulation/envelopes/message-name.ts'
import { pidsOf } from '../../simulation/faults/check-fault.ts'
import { parseFault } from '../../simulation/faults/fault-syntax.ts'
import type { Delay, Fault } from '../../simulation/faults/fault.ts'

/** The fault types that neither lose nor delay envelopes. */
const HARMLESS = new Set<Fault['type']>(['skew', 'disk', 'timeout', 'call', 'role'])
/**
 * The longest plausible exponential delay, as a multiple of its mean. Under 1% of delays exceed it.
 */
const MEANS_MAX = 5

/** An envelope that had not arrived by the time of the violation. */
export interface Loss {
  /**
   * Whether the envelope may still be in flight: it was sent recently to a running node, and no
   * fault has affected its path since.
   */
  readonly isInFlight: boolean
  /** Set if the envelope became a dead letter. */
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

/**
 * The pending envelopes with one id. Dead letters are kept separately, so that most lookups skip
 * them.
 */
interface Queue {
  readonly living: Pending[]
  readonly dead: Pending[]
}

/**
 * Returns the losses of a run, keyed by their `sent` events.
 * @param endMs the time of the violation
 * @param delay the network delay without faults
 */
export function lossesIn(
  run: readonly AnnotatedEvent[],
  endMs: number,
  delay: Delay | undefined,
): ReadonlyMap<TraceEvent, Loss> {
  /** Each key has a queue, because the retries of a request share one `msgId`. */
  const queues = new Map<string, Queue>()
  /** The nodes that each network or process fault so far affects. An empty list means all nodes. */
  const faults: (readonly Pid[])[] = []
  const down = new Set<Pid>()
  const isUndisturbed = ({ sent, faults: before, wasReceiverDown, reason }: Pending): boolean =>
    !reason &&
    !wasReceiverDown &&
    faults
      .slice(before)
      .every((pids) => pids.length > 0 && !pids.includes(sent.pid) && !pids.includes(sent.to))
  /**
   * The longest delivery time to expect without faults. It grows if an unaffected envelope takes
   * longer.
   */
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

/**
 * Finds a pending envelope. Also searches the dead letters, because one with an unknown outcome may
 * still arrive.
 */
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

/** Describes the copies of a message that have not arrived, with one note per kind of loss. */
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
