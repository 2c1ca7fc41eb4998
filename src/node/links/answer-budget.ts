/**
 * Rate-limits the frames that a link receives from its peer, so that a faulty peer cannot cause
 * unbounded work. Normal acknowledgements are free.
 */
import { TokenBucket } from '../../common/base/token-bucket.ts'
import type { Link } from '../protocol/link/link-state.ts'
import type { WireFrame } from '../protocol/wire/frames.ts'

/** Twice the rate that a well-behaved receiver's own limits let it send. */
const BYTES_PER_SECOND = 1024 * 1024
const BURST_MS = 4_000
/**
 * The free bytes per session in each frame. A report without rejections has 41 bytes, and the rest
 * of a valid frame is a few short texts.
 */
const FREE_SESSION_BYTES = 64
const FREE_FRAME_BYTES = 1024
/**
 * The cost of a malformed frame, or of a demand to request all sessions again. It allows a burst of
 * 256, then 64 per second.
 */
const REPEAT_COST_BYTES = 16 * 1024

/** The token bucket for one link's incoming frames, kept across reconnects. */
export class AnswerBudget {
  readonly #bucket = new TokenBucket(BYTES_PER_SECOND, BURST_MS)

  /** Charges a cost computed by `answerCost`. @returns false if the budget is exhausted */
  spend(cost: number, nowMs: number): boolean {
    if (this.#bucket.readyMs > nowMs) return false
    this.#bucket.spend(cost, nowMs)
    return true
  }
}

/**
 * Returns the cost in bytes of a frame from the peer. Frames of a healthy link cost 0.
 *
 * @param frame undefined if the frame is malformed
 */
export function answerCost(frame: WireFrame | undefined, bytes: number, link: Link): number {
  if (frame === undefined) return REPEAT_COST_BYTES + bytes
  // TAKEN is free: its size depends on this node's own replies, and is at most 16 KiB.
  if (frame.type === 'taken') return 0
  const sessions = Math.max(1, link.sessions.size)
  const excess = Math.max(0, bytes - FREE_FRAME_BYTES - sessions * FREE_SESSION_BYTES)
  return excess + REPEAT_COST_BYTES * Math.min(1, repeatedOffers(frame, link) / sessions)
}

/** Returns how many sessions this frame may force the link to request again immediately. */
function repeatedOffers(frame: WireFrame, { phase }: Link): number {
  // Do not charge for a connection's first WELCOME, because reconnects are the network's fault.
  if (frame.type === 'welcome' && phase === 'open') {
    return frame.sessions.filter(({ received }) => received > 0).length
  }
  if (frame.type !== 'refused' || frame.reason !== 'hello-required') return 0
  return frame.pids.length === 0 ? Infinity : frame.pids.length
}
