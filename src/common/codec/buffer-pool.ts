/** A pool of buffers for large messages. */
import { noteLargeBuffer } from '../base/large-buffers.ts'

/** Sizes are rounded up to a multiple, so that a buffer fits the next message, too. */
const SIZE_MULTIPLE_BYTES = 16 * 1024
const POOLED_BYTES_MAX = 8 * 1024 * 1024

/**
 * Keeps released buffers, up to 8 MiB of them.
 *
 * A buffer is reused only for the receiver that it was acquired for. A receiver may acknowledge
 * bytes before it has read them: then it reads what was written later.
 */
export class BufferPool {
  readonly #buffers: Buffer[] = []
  readonly #receivers = new WeakMap<Uint8Array, number>()
  #pooledBytes = 0

  /** Returns a pooled or new buffer of `bytes` to twice as many. Its content is undefined. */
  acquire(bytes: number, receiver: number): Buffer {
    // The message that is copied into it becomes garbage, even if this buffer is reused.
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

  /** Takes back a buffer, in place of the oldest ones: their receivers may be gone. */
  release(memory: Uint8Array): void {
    this.#pooledBytes += memory.length
    this.#buffers.push(memory as Buffer)
    while (this.#pooledBytes > POOLED_BYTES_MAX) {
      this.#pooledBytes -= this.#buffers.shift()?.length ?? 0
    }
  }
}
