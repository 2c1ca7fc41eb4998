/**
 * Returns whether a buffer has been detached by a transfer. Node.js 20 has no `detached` property.
 */
export function isDetached(buffer: ArrayBufferLike): boolean {
  if (buffer.byteLength > 0) return false
  try {
    void new Uint8Array(buffer)
    return false
  } catch {
    return true
  }
}
