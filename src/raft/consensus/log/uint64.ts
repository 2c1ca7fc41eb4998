/** Integers of 64 bits in a `DataView`, as numbers: a BigInt would take three times as long. */

const HIGH = 2 ** 32

/** Writes a safe integer, big-endian. */
export function setUint64(view: DataView, offset: number, value: number): void {
  view.setUint32(offset, Math.floor(value / HIGH))
  view.setUint32(offset + 4, value % HIGH)
}

/** Returns an integer; undefined where it is too large to be a safe one. */
export function getUint64(view: DataView, offset: number): number | undefined {
  const value = view.getUint32(offset) * HIGH + view.getUint32(offset + 4)
  return Number.isSafeInteger(value) ? value : undefined
}
