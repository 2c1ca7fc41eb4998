/**
 * Reads and writes 64-bit integers as plain numbers, because a BigInt would take three times as
 * long.
 */

const HIGH = 2 ** 32

/** Writes a safe integer, big-endian. */
export function setUint64(view: DataView, offset: number, value: number): void {
  view.setUint32(offset, Math.floor(value / HIGH))
  view.setUint32(offset + 4, value % HIGH)
}

/** Reads a big-endian integer, or returns undefined if it is not a safe integer. */
export function getUint64(view: DataView, offset: number): number | undefined {
  const value = view.getUint32(offset) * HIGH + view.getUint32(offset + 4)
  return Number.isSafeInteger(value) ? value : undefined
}
