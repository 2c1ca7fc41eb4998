/** Turns frames into the chunks of a byte stream. */
import { RingQueue } from '../../../common/base/ring-queue.ts'
import type { Frame } from '../../../common/ports/transport.ts'
import { HEADER_BYTES, HEARTBEAT, MORE } from './framing.ts'

/**
 * The size of one socket write. Chunks let the peer decrypt one while this end encrypts the next,
 * and fit in the CPU cache.
 */
const CHUNK_BYTES = 256 * 1024
/**
 * Parts of at least this size are written without copying. For a smaller part, a copy is cheaper
 * than a separate write.
 */
const UNCOPIED_BYTES_MIN = 128 * 1024
/** The estimated memory overhead of each queued part. */
const PART_OVERHEAD_BYTES = 128

/** The unsent frames of one connection. */
export class FrameQueue {
  /** The queued items: each part's header (a number), followed by its bytes. */
  readonly #items = new RingQueue<number | Uint8Array>()
  /** The unsent rest of a large part whose header has already been taken. */
  #large: Uint8Array | undefined
  #bytes = 0

  get isEmpty(): boolean {
    return this.#bytes === 0
  }

  get bytes(): number {
    return this.#bytes
  }

  /** The approximate memory that the queue uses, including overhead. */
  get heldBytes(): number {
    return this.#bytes + (this.#items.length / 2) * PART_OVERHEAD_BYTES
  }

  push(frame: Frame): void {
    let left = frame.length
    for (const part of frame) {
      this.#items.push(--left > 0 ? part.length + MORE : part.length)
      if (part.length > 0) this.#items.push(part)
      this.#bytes += HEADER_BYTES + part.length
    }
  }

  pushHeartbeat(): void {
    this.#items.push(HEARTBEAT)
    this.#bytes += HEADER_BYTES
  }

  /** Removes the next chunk: small parts copied together, or a view of a large one. */
  take(): Uint8Array {
    const chunk = this.#large === undefined ? this.#takeSmall() : this.#takeSlice(this.#large)
    this.#bytes -= chunk.length
    return chunk
  }

  #takeSlice(large: Uint8Array): Uint8Array {
    const isLast = large.length < CHUNK_BYTES + UNCOPIED_BYTES_MIN
    this.#large = isLast ? undefined : large.subarray(CHUNK_BYTES)
    return isLast ? large : large.subarray(0, CHUNK_BYTES)
  }

  #takeSmall(): Uint8Array {
    const items: (number | Uint8Array)[] = []
    let size = 0
    while (size < CHUNK_BYTES && this.#large === undefined) {
      const item = this.#items.shift()
      if (item === undefined) break
      if (typeof item !== 'number' && item.length >= UNCOPIED_BYTES_MIN) this.#large = item
      else {
        items.push(item)
        size += typeof item === 'number' ? HEADER_BYTES : item.length
      }
    }
    if (size === 0 && this.#large !== undefined) return this.#takeSlice(this.#large)
    const chunk = Buffer.allocUnsafe(size)
    let at = 0
    for (const item of items) {
      if (typeof item === 'number') at = chunk.writeUInt32BE(item, at)
      else {
        chunk.set(item, at)
        at += item.length
      }
    }
    return chunk
  }
}
