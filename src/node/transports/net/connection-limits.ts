/** The limits of one connection, shared by hardened ZeroMQ and TLS. */
import { TokenBucket } from '../../../common/base/token-bucket.ts'
import type { Frame } from '../../../common/ports/transport.ts'

/** The listen backlog, which is large because a whole cluster may connect at once. */
export const BACKLOG = 1024
/**
 * The most bytes that a connection may send to a hardened node for its handshake and first frame. A
 * HELLO for 1,024 nodes has 25 KB.
 */
export const INITIAL_WINDOW_BYTES = 64 * 1024
/**
 * The number of `TickTimer` ticks in a handshake timeout. A handshake with keys takes about 15
 * iterations of the event loop.
 */
export const HANDSHAKE_TICKS = 30
/**
 * How much larger than `maxPartBytes` a frame may be. A sender fills a frame until it exceeds 1
 * MiB, and its last entry may be as large as a part.
 */
export const FRAME_SLACK_BYTES = 2 ** 20
/** A received part of at least this size gets a buffer of its own. */
export const LARGE_PART_BYTES = 32 * 1024

/**
 * The number of parts that any frame may have. One more is allowed for each `LARGE_PART_BYTES` of
 * the size limit.
 */
const SMALL_PARTS_MAX = 1_024
/**
 * The rate to which useless frames are throttled. The burst allows for one default-sized window, as
 * a legitimate retransmission needs.
 */
const WASTED_BYTES_PER_SECOND = 2 * 2 ** 20
const WASTED_BURST_MS = 4_000
/** A fixed cost that is charged for each part, so that a flood of empty parts is throttled too. */
const PART_COST_BYTES = 4 * 1024

/** Returns how many parts a frame may have. */
export function partsMaxOf(maxPartBytes: number): number {
  return SMALL_PARTS_MAX + Math.ceil(maxPartBytes / LARGE_PART_BYTES)
}

/** Throttles a connection that sends useless frames. */
export class WasteBudget {
  readonly #bucket = new TokenBucket(WASTED_BYTES_PER_SECOND, WASTED_BURST_MS)

  /**
   * Charges a useless frame, and returns how many milliseconds to pause reading from its
   * connection.
   */
  spend(frame: Frame, nowMs: number): number {
    for (const part of frame) this.#bucket.spend(PART_COST_BYTES + part.length, nowMs)
    return Math.max(0, this.#bucket.readyMs - nowMs)
  }
}

const SILENCE = 'was silent for'

/** Returns why a silent connection is closed. */
export function describeSilence(silenceMs: number): string {
  return `${SILENCE} ${silenceMs / 1_000} s`
}

/** Returns whether a text says that a connection was closed for its silence. */
export function isSilence(detail: string): boolean {
  return detail.includes(SILENCE)
}
