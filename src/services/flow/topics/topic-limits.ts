/** The byte limits of the send queues of topics. */
import type { Limits } from '../../../common/model/limits.ts'

/** The default reserve of one topic in one peer's queue. A lower `bufBytes` takes precedence. */
const RESERVE_BYTES = 8 * 2 ** 20
/** The limit for the reserves of all topics in one queue, as a multiple of one reserve. */
export const RESERVES_PER_QUEUE = 8

/** Returns the bytes that one topic may take in each queue, whatever other queues hold. */
export function topicReserveOf({ topicBufBytes, bufBytes }: Limits): number {
  return topicBufBytes ?? Math.min(RESERVE_BYTES, bufBytes)
}

/** Returns the node's `topicBufBytes`, or its default. */
export function topicBufBytesOf(limits: Limits): number {
  return limits.topicBufBytes ?? Math.max(topicReserveOf(limits), Math.ceil(limits.bufBytes / 2))
}
