/** A pool of buffers for large messages. */
import { noteLargeBuffer } from '../base/large-buffers.ts'

/**
 * Buffer sizes are rounded up to a multiple of this, so that a buffer also fits a slightly larger
 * message.
 */
const SIZE_MULTIPLE_BYTES = 16 * 1024
const POOLED_BYTES_MAX = 8 * 1024 * 1024

/**
 * Keeps up to 8 MiB of released buffers for reuse.
 *
 * A buffer is reused only for the receiver that it was acquired for. A receiver could acknowledge
 * bytes before it has read them, and would then see whatever is written to the buffer next.
 */
export class BufferPool {
  readonly #buffers: Buffer[] = []
  readonly #receivers = new WeakMap<Uint8Array, number>()
  #pooledBytes = 0

  /**
   * Returns a pooled or new buffer whose size is between `bytes` and twice that. It is not zeroed.
   */
  acquire(bytes: number, receiver: number): Buffer {
    // Report the size even if a pooled buffer is reused, because the source message still becomes
    // garbage.
    noteLargeBuffer(bytes)
    const index = this.#buffers.findIndex(
      (buffer) =>
        buffer.length >= bytes &&
        buffer.length / 2 <= bytes &&
        this.#receivers.get(buffer) === receiver,
    )
    const [buffer] = index < 0 ? [] : this.#buffers.splice(index, 1)
    if (buffer !== undefined) {
      this.#pooledBytes -= buffer.length
      return buffer
    }
    const size = Math.ceil(bytes / SIZE_MULTIPLE_BYTES) * SIZE_MULTIPLE_BYTES
    const created = Buffer.allocUnsafeSlow(size)
    this.#receivers.set(created, receiver)
    return created
  }

  /**
   * Returns a buffer to the pool. A full pool evicts its oldest buffers, whose receivers may be
   * gone.
   */
  release(memory: Uint8Array): void {
    this.#pooledBytes += memory.length
    this.#buffers.push(memory as Buffer)
    while (this.#pooledBytes > POOLED_BYTES_MAX) {
      this.#pooledBytes -= this.#buffers.shift()?.length ?? 0
    }
  }
}
