/** Returns whether the memory of a buffer was handed over; Node 20 has no property for it. */
export function isDetached(buffer: ArrayBufferLike): boolean {
  if (buffer.byteLength > 0) return false
  try {
    void new Uint8Array(buffer)
    return false
  } catch {
    return true
  }
}
