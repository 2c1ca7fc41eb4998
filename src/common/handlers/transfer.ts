/**
 * Implements an envelope's `transfer` list, which moves buffers instead of copying them, as
 * `postMessage` does.
 */
import { BINARIES_MAX, SEPARATE_PART_BYTES } from '../codec/bytes/parts.ts'
import type { BinaryTaker, SeparateBinaries } from '../ports/codec.ts'
import { describeValue } from '../base/describe-value.ts'
import { isDetached } from '../base/is-detached.ts'
import { noteLargeBuffer } from '../base/large-buffers.ts'

/**
 * The buffers that could not be detached. They are not tried again, because a failed attempt may
 * copy the whole buffer.
 */
const undetachable = new WeakSet<ArrayBufferLike>()

/**
 * The buffers in one envelope's `transfer` list. They are detached only once the envelope is known
 * to be valid, so that the sender keeps them if it is refused as invalid.
 */
export class Transfer implements BinaryTaker {
  readonly #buffers: readonly ArrayBufferLike[]
  readonly #found = new Set<ArrayBufferLike>()
  readonly #views: Uint8Array[] = []
  readonly #offsets: number[] = []
  /** The total size of the binary data that is sent separately from the encoded message. */
  bytes = 0

  private constructor(buffers: readonly ArrayBufferLike[]) {
    this.#buffers = buffers
  }

  /** Validates an application's `transfer` list. Returns a `Transfer`, or an error message. */
  static of(list: unknown): Transfer | string {
    if (!Array.isArray(list)) {
      return `transfer: expected an array of ArrayBuffers, got ${describeValue(list)}`
    }
    const buffers: readonly unknown[] = [...(list as readonly unknown[])]
    for (const [index, buffer] of buffers.entries()) {
      const problem = bufferProblem(buffer, buffers.indexOf(buffer), index)
      if (problem !== undefined) return `transfer[${index}]: ${problem}`
    }
    return new Transfer(buffers as readonly ArrayBufferLike[])
  }

  /**
   * Takes a view of a listed buffer to send separately. A small view is left to the encoder,
   * because copying it is cheaper than a separate part.
   */
  take(bytes: Uint8Array, length: number, offset: number): boolean {
    const { buffer, byteOffset } = bytes
    if (!this.#buffers.includes(buffer)) return false
    this.#found.add(buffer)
    if (length < SEPARATE_PART_BYTES || this.#offsets.length === BINARIES_MAX) return false
    this.#views.push(new Uint8Array(buffer, byteOffset, length))
    this.#offsets.push(offset)
    this.bytes += length
    return true
  }

  /** Returns an error message if a listed buffer is not used by the message. */
  unusedProblem(): string | undefined {
    const index = this.#buffers.findIndex((buffer) => !this.#found.has(buffer))
    if (index < 0) return undefined
    const advice = 'remove it from the list, or put a Uint8Array view of it in msg'
    return `transfer[${index}]: no Uint8Array in the message uses this ArrayBuffer: ${advice}`
  }

  /**
   * Detaches the buffers, and copies what cannot be detached.
   *
   * @returns the binary data to send separately, if any, and the number of buffers that could not
   *   be detached
   */
  complete(): { readonly binaries: SeparateBinaries | undefined; readonly copied: number } {
    const taken = new Map<ArrayBufferLike, ArrayBuffer>()
    let copied = 0
    // Save the ranges first, because the views of a detached buffer have length 0.
    const ranges = this.#views.map(({ buffer, byteOffset, length }) => {
      return { buffer, byteOffset, length }
    })
    for (const buffer of this.#buffers) {
      const memory = takeMemory(buffer)
      if (memory !== undefined) taken.set(buffer, memory)
      if (buffer.byteLength > 0) copied++
    }
    if (ranges.length === 0) return { binaries: undefined, copied }
    noteLargeBuffer(this.bytes)
    const parts = ranges.map(({ buffer, byteOffset, length }) => {
      const memory = taken.get(buffer)
      return memory === undefined
        ? new Uint8Array(buffer, byteOffset, length).slice()
        : new Uint8Array(memory, byteOffset, length)
    })
    return { binaries: { parts, offsets: this.#offsets, bytes: this.bytes }, copied }
  }
}

/**
 * Detaches a buffer and returns its memory, or else returns a copy. Returns undefined if neither
 * works.
 *
 * It avoids `ArrayBuffer.prototype.transfer`, which would also detach the pool that small Buffers
 * share. For a buffer that cannot be detached, `structuredClone` copies on Node.js 20, and throws
 * on later versions.
 */
function takeMemory(buffer: ArrayBufferLike): ArrayBuffer | undefined {
  if (undetachable.has(buffer)) return undefined
  let memory: ArrayBuffer | undefined
  try {
    memory = structuredClone(buffer as ArrayBuffer, { transfer: [buffer as ArrayBuffer] })
  } catch {
    // The buffer is shared memory, or cannot be detached and Node.js is newer than 20. The caller
    // copies it.
  }
  if (buffer.byteLength > 0) undetachable.add(buffer)
  return memory
}

function bufferProblem(buffer: unknown, first: number, index: number): string | undefined {
  if (ArrayBuffer.isView(buffer)) {
    return `expected an ArrayBuffer, got ${describeValue(buffer)}: pass the view's .buffer property`
  }
  if (!isBuffer(buffer)) return `expected an ArrayBuffer, got ${describeValue(buffer)}`
  if (first < index) return `the same ArrayBuffer as transfer[${first}]: list it once`
  return isDetached(buffer)
    ? 'this ArrayBuffer is empty because it has already been transferred'
    : undefined
}

/** Returns whether a value is an `ArrayBuffer` or a `SharedArrayBuffer`, from any realm. */
function isBuffer(value: unknown): value is ArrayBufferLike {
  const tag = Object.prototype.toString.call(value)
  return tag === '[object ArrayBuffer]' || tag === '[object SharedArrayBuffer]'
}
