/** The limits of one connection, shared by hardened ZeroMQ and TLS. */
import { TokenBucket } from '../../../common/base/token-bucket.ts'
import type { Frame } from '../../../common/ports/transport.ts'

/** A whole cluster may connect at once. */
export const BACKLOG = 1024
/** For the handshake and the first frame: a HELLO of 1,024 nodes has 25 KB. */
export const INITIAL_WINDOW_BYTES = 64 * 1024
/** A handshake with keys takes about 15 iterations of the event loop. */
export const HANDSHAKE_TICKS = 30
/** A frame ends with the first entry beyond 1 MiB, and a part holds any entry. */
export const FRAME_SLACK_BYTES = 2 ** 20
/** A received part of this size shares no memory. */
export const LARGE_PART_BYTES = 32 * 1024

/** A frame has this many parts of any size, and further ones of `LARGE_PART_BYTES`. */
const SMALL_PARTS_MAX = 1_024
/** Useless frames are read at this rate, after one window of the default size: a rewind. */
const WASTED_BYTES_PER_SECOND = 2 * 2 ** 20
const WASTED_BURST_MS = 4_000
/** Counted for each part, so that a flood of empty ones is throttled, too. */
const PART_COST_BYTES = 4 * 1024

/** Returns how many parts a frame may have. */
export function partsMaxOf(maxPartBytes: number): number {
  return SMALL_PARTS_MAX + Math.ceil(maxPartBytes / LARGE_PART_BYTES)
}

/** Limits the rate of frames that are of no use. */
export class WasteBudget {
  readonly #bucket = new TokenBucket(WASTED_BYTES_PER_SECOND, WASTED_BURST_MS)

  /** Counts a frame, and returns for how many milliseconds its connection must not be read. */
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
