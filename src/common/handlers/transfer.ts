/** Takes over the memory that an envelope hands over, as `postMessage` does. */
import { BINARIES_MAX, SEPARATE_PART_BYTES } from '../codec/bytes/parts.ts'
import type { BinaryTaker, SeparateBinaries } from '../ports/codec.ts'
import { describeValue } from '../base/describe-value.ts'
import { isDetached } from '../base/is-detached.ts'
import { noteLargeBuffer } from '../base/large-buffers.ts'

/** Memory that cannot be handed over is not tried again: a failure may cost a copy of all of it. */
const undetachable = new WeakSet<ArrayBufferLike>()

/**
 * The buffers of one envelope. They are detached once the envelope is known to be valid: the sender
 * keeps what was not sent.
 */
export class Transfer implements BinaryTaker {
  readonly #buffers: readonly ArrayBufferLike[]
  readonly #found = new Set<ArrayBufferLike>()
  readonly #views: Uint8Array[] = []
  readonly #offsets: number[] = []
  /** The bytes of the message that are not in its encoded form. */
  bytes = 0

  private constructor(buffers: readonly ArrayBufferLike[]) {
    this.#buffers = buffers
  }

  /** Returns the transfer of a list that an application gave, or the problem of it as a text. */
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

  /** Small contents are encoded: a part of its own costs more than to copy them. */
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

  /** Returns the problem of a buffer that the message does not contain, as a text. */
  unusedProblem(): string | undefined {
    const index = this.#buffers.findIndex((buffer) => !this.#found.has(buffer))
    if (index < 0) return undefined
    const advice = 'remove it from the list, or put a Uint8Array view of it in msg'
    return `transfer[${index}]: no Uint8Array in the message uses this ArrayBuffer: ${advice}`
  }

  /**
   * Detaches the buffers, and copies what cannot be detached.
   *
   * @returns the taken contents, if any, and how many buffers are still attached
   */
  complete(): { readonly binaries: SeparateBinaries | undefined; readonly copied: number } {
    const taken = new Map<ArrayBufferLike, ArrayBuffer>()
    let copied = 0
    // The views of a detached buffer have length 0.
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
 * Returns the memory of a buffer and detaches it, or returns a copy; undefined if neither works.
 *
 * Not `ArrayBuffer.prototype.transfer`: it also detaches the pool that small Buffers share. Node 20
 * copies what cannot be detached; later versions throw.
 */
function takeMemory(buffer: ArrayBufferLike): ArrayBuffer | undefined {
  if (undetachable.has(buffer)) return undefined
  let memory: ArrayBuffer | undefined
  try {
    memory = structuredClone(buffer as ArrayBuffer, { transfer: [buffer as ArrayBuffer] })
  } catch {
    // Shared memory, or a later version of Node.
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

/** Also for buffers of another realm. */
function isBuffer(value: unknown): value is ArrayBufferLike {
  const tag = Object.prototype.toString.call(value)
  return tag === '[object ArrayBuffer]' || tag === '[object SharedArrayBuffer]'
}
