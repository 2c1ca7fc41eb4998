/** Counts references to the buffers of large messages, so that the codec can reuse them. */
import { SEPARATE_PART_BYTES } from '../../common/codec/bytes/parts.ts'
import type { Codec } from '../../common/ports/codec.ts'
import type { Entry } from '../protocol/session/entries.ts'

interface RefCount {
  entries: number
  /**
   * Whether an entry has failed. The buffer is then not reused, because a retry may send the same
   * bytes.
   */
  abandoned: boolean
}

/**
 * Counts the entries that share a large message's buffer, and returns the buffer to the codec once
 * all receivers have taken the message. Allocating a buffer per message costs more than sending it,
 * because it survives two garbage collections before its receipt arrives.
 *
 * The transport may still be sending a retransmission when the buffer is reused. That is safe,
 * because the receiver already has the entry and skips those bytes.
 */
export class SharedBuffers {
  readonly #codec: Codec
  readonly #refCounts = new Map<Uint8Array, RefCount>()

  constructor(codec: Codec) {
    this.#codec = codec
  }

  /** Adds a reference for an entry that is about to be queued. */
  retain(entry: Entry): void {
    // Skip small entries, which share a slab. Do not use `sizeOf`: it includes transferred buffers,
    // which are never reused.
    if (entry.end - entry.start < SEPARATE_PART_BYTES) return
    const refCount = this.#refCounts.get(entry.memory)
    if (refCount === undefined) this.#refCounts.set(entry.memory, { entries: 1, abandoned: false })
    else refCount.entries++
  }

  /** Drops the reference of a delivered entry. */
  release(entry: Entry): void {
    this.#decrement(entry, false)
  }

  /** Drops the reference of a failed entry, and prevents the reuse of its buffer. */
  abandon(entry: Entry): void {
    this.#decrement(entry, true)
  }

  #decrement({ memory }: Entry, abandoned: boolean): void {
    const refCount = this.#refCounts.get(memory)
    if (refCount === undefined) return
    refCount.abandoned ||= abandoned
    if (--refCount.entries > 0) return
    this.#refCounts.delete(memory)
    if (!refCount.abandoned) this.#codec.recycle(memory)
  }
}
