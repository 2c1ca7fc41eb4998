/**
 * The encoding of a snapshot, which is the same on disk and on the wire.
 *
 *     head   magic u32 | id u64 | last index u64 | last term u64 | length u32 | the membership
 *            checksum u32
 *     part   length u32 | checksum u32 | the bytes
 *     end    0 u32 | checksum u32
 *
 * Numbers are big-endian. Each checksum continues the one before it, so that a part that is missing
 * or repeated is noticed. The first checksum starts from 0.
 */
import type { Checksum } from '../../../common/codec/bytes/checksum.ts'
import type { LogPosition } from '../raft/raft-log.ts'
import type { Membership } from '../raft/membership.ts'
import { decodeMembership, encodeMembership } from './membership-bytes.ts'
import { getUint64, setUint64 } from './uint64.ts'

/** The metadata of a snapshot. */
export interface SnapshotHead {
  /**
   * A random id, because the snapshots of two replicas can differ even at the same log position. It
   * is 1 in a backup file.
   */
  readonly id: number
  /** The last entry that the snapshot includes. */
  readonly last: LogPosition
  /** The membership in force at the entry `last`. */
  readonly membership: Membership
}

const MAGIC = 0x72_78_73_31
const FIXED_BYTES = 32
const CHECKSUM_BYTES = 4
const PART_HEAD_BYTES = 8
/**
 * Maximum size of the head, so that a corrupt length cannot demand gigabytes. A membership takes a
 * few hundred bytes per replica.
 */
const HEAD_BYTES_MAX = 1_048_576

/** Encodes one snapshot, from its head to its end. */
export class SnapshotEncoder {
  readonly #checksum: Checksum
  #previous = 0

  constructor(checksum: Checksum) {
    this.#checksum = checksum
  }

  head({ id, last, membership }: SnapshotHead): Uint8Array {
    const payload = encodeMembership(membership)
    const end = FIXED_BYTES + payload.length
    const bytes = new Uint8Array(end + CHECKSUM_BYTES)
    const view = new DataView(bytes.buffer)
    view.setUint32(0, MAGIC)
    setUint64(view, 4, id)
    setUint64(view, 12, last.index)
    setUint64(view, 20, last.term)
    view.setUint32(28, payload.length)
    bytes.set(payload, FIXED_BYTES)
    this.#previous = this.#checksum(bytes.subarray(0, end), 0)
    view.setUint32(end, this.#previous)
    return bytes
  }

  /** Encodes a part as two chunks: its header, and `bytes` without a copy. */
  part(bytes: Uint8Array): readonly Uint8Array[] {
    this.#previous = this.#checksum(bytes, this.#previous)
    return [this.#partHead(bytes.length), bytes]
  }

  end(): Uint8Array {
    return this.#partHead(0)
  }

  #partHead(length: number): Uint8Array {
    const head = new Uint8Array(PART_HEAD_BYTES)
    const view = new DataView(head.buffer)
    view.setUint32(0, length)
    view.setUint32(4, this.#previous)
    return head
  }
}

/** Decodes a snapshot whose bytes arrive in pieces of any size. */
export class SnapshotDecoder {
  head: SnapshotHead | undefined
  /** Whether the end marker has arrived, so the snapshot is complete. */
  isWhole = false
  /** Whether the bytes are corrupt. If so, decoding has stopped. */
  isDamaged = false
  readonly #checksum: Checksum
  #previous = 0
  /** The head of the part whose bytes come next. */
  #next: { readonly length: number; readonly checksum: number } | undefined
  #pieces: Uint8Array[] = []
  #bytes = 0

  constructor(checksum: Checksum) {
    this.#checksum = checksum
  }

  /**
   * Consumes the next bytes, and returns the parts that they complete. The parts may be views of
   * `piece`.
   */
  push(piece: Uint8Array): readonly Uint8Array[] {
    this.#pieces.push(piece)
    this.#bytes += piece.length
    const parts: Uint8Array[] = []
    while (!this.isDamaged && this.#step(parts)) continue
    // Bytes after the end marker are corruption.
    if (this.isWhole && this.#bytes > 0) this.isDamaged = true
    return this.isDamaged ? [] : parts
  }

  /**
   * Decodes the head or the next part.
   * @returns whether to keep decoding
   */
  #step(parts: Uint8Array[]): boolean {
    if (this.isWhole) return false
    if (this.head === undefined) return this.#readHead()
    this.#next ??= this.#readPartHead()
    if (this.#next === undefined) return false
    const { length, checksum } = this.#next
    const bytes = this.#peek(length)
    if (bytes === undefined) return false
    if (length > 0) this.#previous = this.#checksum(bytes, this.#previous)
    if (this.#previous !== checksum) {
      this.isDamaged = true
      return false
    }
    this.#skip(length)
    this.#next = undefined
    if (length === 0) this.isWhole = true
    else parts.push(bytes)
    return true
  }

  #readPartHead(): { readonly length: number; readonly checksum: number } | undefined {
    const head = this.#peek(PART_HEAD_BYTES)
    if (head === undefined) return undefined
    const view = viewOf(head)
    this.#skip(PART_HEAD_BYTES)
    return { length: view.getUint32(0), checksum: view.getUint32(4) }
  }

  #readHead(): boolean {
    const fixed = this.#peek(FIXED_BYTES)
    if (fixed === undefined) return false
    const view = viewOf(fixed)
    const end = FIXED_BYTES + view.getUint32(28)
    this.isDamaged = view.getUint32(0) !== MAGIC || end > HEAD_BYTES_MAX
    const whole = this.isDamaged ? undefined : this.#peek(end + CHECKSUM_BYTES)
    if (whole === undefined) return false
    this.#previous = this.#checksum(whole.subarray(0, end), 0)
    const membership = decodeMembership(whole.subarray(FIXED_BYTES, end))
    const [id, index, term] = [getUint64(view, 4), getUint64(view, 12), getUint64(view, 20)]
    const isValid = this.#previous === viewOf(whole).getUint32(end)
    if (!isValid || membership === undefined || !id || !index || term === undefined) {
      this.isDamaged = true
      return false
    }
    this.head = { id, last: { index, term }, membership }
    this.#skip(whole.length)
    return true
  }

  /** Returns the next `length` bytes as one array, or undefined if they have not all arrived. */
  #peek(length: number): Uint8Array | undefined {
    if (this.#bytes < length) return undefined
    const [first = new Uint8Array()] = this.#pieces
    if (first.length >= length) return first.subarray(0, length)
    const joined = new Uint8Array(length)
    for (let offset = 0; offset < length;) {
      const piece = this.#pieces.shift() as Uint8Array
      const taken = piece.subarray(0, length - offset)
      joined.set(taken, offset)
      offset += taken.length
      // Put the rest of the piece back without copying it.
      if (taken.length < piece.length) this.#pieces.unshift(piece.subarray(taken.length))
    }
    this.#pieces.unshift(joined)
    return joined
  }

  #skip(length: number): void {
    if (length === 0) return
    const [first = new Uint8Array()] = this.#pieces
    this.#bytes -= length
    if (first.length > length) this.#pieces[0] = first.subarray(length)
    else this.#pieces.shift()
  }
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
}
