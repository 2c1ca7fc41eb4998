/** Encodes dates as MessagePack. */
import { EXT_TIMESTAMP } from './extensions.ts'

/** The size of the longest timestamp, with its header. */
export const TIMESTAMP_BYTES_MAX = 15

/**
 * Writes a date as the shortest of the three MessagePack timestamps that holds it.
 *
 * @param ms milliseconds since 1970
 * @returns the number of bytes written
 */
export function writeTimestamp(view: DataView, at: number, ms: number): number {
  const seconds = Math.floor(ms / 1000)
  const nanoseconds = (ms - seconds * 1000) * 1_000_000
  if (seconds < 0 || seconds >= 2 ** 34) {
    view.setUint16(at, 0xc70c)
    view.setInt8(at + 2, EXT_TIMESTAMP)
    view.setUint32(at + 3, nanoseconds)
    view.setBigInt64(at + 7, BigInt(seconds))
    return TIMESTAMP_BYTES_MAX
  }
  view.setInt8(at + 1, EXT_TIMESTAMP)
  if (nanoseconds === 0 && seconds < 2 ** 32) {
    view.setUint8(at, 0xd6)
    view.setUint32(at + 2, seconds)
    return 6
  }
  // 30 bits of nanoseconds, 34 of seconds.
  view.setUint8(at, 0xd7)
  view.setUint32(at + 2, nanoseconds * 4 + Math.floor(seconds / 2 ** 32))
  view.setUint32(at + 6, seconds >>> 0)
  return 10
}
