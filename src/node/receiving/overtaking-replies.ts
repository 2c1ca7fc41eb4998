/**
 * Finds replies in queued batches, so that they can be delivered ahead of the entries before them.
 */
import type { RingQueue } from '../../common/base/ring-queue.ts'
import { type InboundSession, wasTaken } from '../protocol/session/inbound-session.ts'
import type { EntryCursor } from '../protocol/wire/entry.ts'
import { MalformedFrame } from '../../common/codec/bytes/frame-bytes.ts'
import type { SequenceRange } from '../protocol/wire/frames.ts'
import type { PendingBatch, PendingRange } from './pending-batch.ts'
import type { InboxReport } from './receiver-driver.ts'

type TakenEarly = Extract<InboxReport, { readonly type: 'taken-early' }>

/** Delivers the reply at a cursor, if a request waits for it. Returns whether it did. */
type TakeReply = (session: InboundSession, cursor: EntryCursor) => boolean

/**
 * Searches the batches that were not searched yet, and delivers the replies of the first batch that
 * has any.
 */
export function takeReplies(
  queue: RingQueue<PendingBatch>,
  take: TakeReply,
): TakenEarly | undefined {
  let index = queue.length
  while (index > 0 && queue.at(index - 1)?.searched === false) index--
  for (; index < queue.length; index++) {
    const pending = queue.at(index) as PendingBatch
    pending.searched = true
    const report = takeRepliesFrom(pending, take)
    if (report === undefined) continue
    // Drop empty batches from the end of the queue, or a long pause would accumulate one per reply.
    while (queue.at(queue.length - 1)?.remaining === 0) queue.pop()
    return report
  }
  return undefined
}

/** Delivers the awaited replies in one batch. @returns a report of them, if there were any */
function takeRepliesFrom(pending: PendingBatch, take: TakeReply): TakenEarly | undefined {
  const { session, nextSequence, remaining } = pending
  const cursor = pending.cursor.clone()
  const ranges: SequenceRange[] = []
  const left: PendingRange[] = []
  const end = nextSequence + remaining
  let first = nextSequence
  let from = cursor.position
  try {
    for (let toSkip = pending.skip; toSkip > 0; toSkip--) cursor.skip()
    from = cursor.position
    for (let sequence = nextSequence; sequence < end; sequence++) {
      const { position } = cursor
      cursor.skip()
      if (pending.mayRepeatTaken && wasTaken(session, sequence)) continue
      if (cursor.re === undefined || !take(session, cursor)) continue
      ranges.push({ first: sequence, last: sequence })
      if (sequence > first) {
        const entries = cursor.copyRange(from, position)
        left.push({ first, count: sequence - first, entries })
      }
      first = sequence + 1
      from = cursor.position
    }
  } catch (error) {
    // Stop at a malformed entry. It is rejected later, when the batch is processed in order.
    if (!(error instanceof MalformedFrame)) throw error
  }
  if (ranges.length === 0) return undefined
  if (first < end) left.push({ first, count: end - first, entries: cursor.copyRange(from) })
  const bytes = pending.keepOnly(left)
  return { type: 'taken-early', session, ranges, bytes, isFinished: pending.remaining === 0 }
}
