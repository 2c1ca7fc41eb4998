/** Finds the envelopes of a failure that have not arrived, and that no fault on envelopes explains. */
import { isLibraryChannel } from '../../../common/model/channel.ts'
import type { DeadReason } from '../../../common/model/dead-letter.ts'
import type { SentEvent, TraceEvent } from '../../../node/recording/trace-event.ts'
import type { AnnotatedEvent } from '../causal-history.ts'
import { fateOf } from '../../simulation/envelopes/message-name.ts'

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
  /** The number of faults of processes and of the network before the send. */
  readonly faults: number
  isHit?: true
  reason?: DeadReason
}

/** Returns the losses of a whole run by their sends. `endMs` is the time of its violation. */
export function lossesIn(
  run: readonly AnnotatedEvent[],
  endMs: number,
): ReadonlyMap<TraceEvent, Loss> {
  /** A key has a queue, because the retries of a request share their `msgId`. */
  const queues = new Map<string, Pending[]>()
  let faults = 0
  /** The longest trip without a fault, and at least the default delay of a path. */
  let delayMs = 1
  for (const { event, messageKey } of run) {
    if (event.type === 'fault' && messageKey === undefined) faults++
    if (messageKey === undefined) continue
    const queue = queues.get(messageKey) ?? []
    queues.set(messageKey, queue)
    if (event.type === 'sent') queue.push({ sent: event, faults })
    else if (event.type === 'fault') {
      const hit = queue.find(({ isHit, sent }) => !isHit && !isLibraryChannel(sent.channel))
      if (hit === undefined) continue
      hit.isHit = true
      if (['dropped', 'lost'].includes(fateOf(event.fault))) queue.splice(queue.indexOf(hit), 1)
    } else if (event.type === 'dead' || event.type === 'received') {
      const alike = queue.filter(({ sent }) => sent.channel === event.channel)
      // A dead letter whose outcome is unknown may still arrive.
      const first = alike.find(({ reason }) => reason === undefined) ?? alike[0]
      if (first === undefined) continue
      if (event.type === 'dead') first.reason = event.reason
      else queue.splice(queue.indexOf(first), 1)
      if (!first.reason && !first.isHit && first.faults === faults)
        delayMs = Math.max(delayMs, event.atMs - first.sent.atMs)
    }
  }
  const losses = new Map<TraceEvent, Loss>()
  for (const { sent, reason, isHit, faults: before } of [...queues.values()].flat()) {
    const isInFlight = !reason && before === faults && sent.atMs + delayMs >= endMs
    if (reason || !isHit) losses.set(sent, { isInFlight, reason })
  }
  return losses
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
