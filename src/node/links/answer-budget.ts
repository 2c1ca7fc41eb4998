/** Bounds the work that a listener can cause a link, apart from settling its entries. */
import { TokenBucket } from '../../common/base/token-bucket.ts'
import type { Link } from '../protocol/link/link-state.ts'
import type { WireFrame } from '../protocol/wire/frames.ts'

/** Twice what the budgets of a receiver let it send. */
const BYTES_PER_SECOND = 1024 * 1024
const BURST_MS = 4_000
/** A report without rejections has 41 bytes; the rest of a correct frame is a few short texts. */
const FREE_SESSION_BYTES = 64
const FREE_FRAME_BYTES = 1024
/** The cost of a malformed frame, and of offering all sessions again: 256 at once, 64 a second. */
const REPEAT_COST_BYTES = 16 * 1024

/** What the listener of a link has used, over all its connections. */
export class AnswerBudget {
  readonly #bucket = new TokenBucket(BYTES_PER_SECOND, BURST_MS)

  /** Counts a cost of `answerCost`. @returns whether the budget covers it */
  spend(cost: number, nowMs: number): boolean {
    if (this.#bucket.readyMs > nowMs) return false
    this.#bucket.spend(cost, nowMs)
    return true
  }
}

/**
 * Returns what a frame of a listener costs, in bytes: 0 for the frames of a link that works.
 *
 * @param frame undefined for a malformed one
 */
export function answerCost(frame: WireFrame | undefined, bytes: number, link: Link): number {
  if (frame === undefined) return REPEAT_COST_BYTES + bytes
  // Its size grows with the replies of the local node, and is at most 16 KiB.
  if (frame.type === 'taken') return 0
  const sessions = Math.max(1, link.sessions.size)
  const excess = Math.max(0, bytes - FREE_FRAME_BYTES - sessions * FREE_SESSION_BYTES)
  return excess + REPEAT_COST_BYTES * Math.min(1, repeatedOffers(frame, link) / sessions)
}

/** Returns how many sessions a frame may cause to be offered again at once. */
function repeatedOffers(frame: WireFrame, { phase }: Link): number {
  // The first WELCOME of a connection is free: the network decides how many connections break.
  if (frame.type === 'welcome' && phase === 'open') {
    return frame.sessions.filter(({ received }) => received > 0).length
  }
  if (frame.type !== 'refused' || frame.reason !== 'hello-required') return 0
  return frame.pids.length === 0 ? Infinity : frame.pids.length
}
