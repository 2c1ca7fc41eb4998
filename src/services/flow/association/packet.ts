/**
 * A packet is a series of messages. A message is a cell that holds further cells: an array that
 * begins with its type, and then its values.
 */
import type { EnvelopeHeaders } from '../../../common/model/envelope.ts'
import { NotDecodableError } from '../../../common/ports/codec.ts'
import { problemOfHeaders } from '../../../common/codec/bytes/headers.ts'
import {
  type Bytes,
  type CellCodec,
  LENGTH_BYTES,
  type Room,
  copyTo,
  splitCells,
  writeLength,
} from './cells.ts'

/** The types of messages, each with the fields that follow it. */
export const MESSAGE = {
  /**
   * id, limit, byteLimit, service, graceMs, headers, and either the channel (for the own pid) or
   * the milliseconds that are left (if it may be shed), and true for a retry; the request
   */
  open: 0,
  /** id, limit, byteLimit: totals since the stream began */
  demand: 1,
  /** id, and `timed-out` or `left` if the caller has run out of time */
  cancel: 2,
  /** id, index of the first value. The first one accepts the stream, and may be empty. */
  values: 3,
  /** id, count, and for a failure: code, message; the rest of the error as its value */
  end: 4,
  /** id, code, message, whether to `wait`, whether it was shed: the handler has not run */
  refuse: 5,
  /** id, message: the provider has lost the subscriber */
  abort: 6,
  /** ref, and unless it is removed: kind, name, key, headers; for presence, one value */
  record: 7,
  /**
   * version, whether to confirm, features, two fields of a `Greeting`, whether to wait for
   * subscribers: all changes of records up to this version were sent
   */
  mark: 8,
  /** version */
  confirm: 9,
  /**
   * true for retained messages that pass a replay; each value has one of the layouts in
   * `topics/topic-cell.ts`
   */
  publish: 10,
  /** the last id of `open` that was read: the node closes */
  bye: 11,
  /** service, count: asks for permits at a full provider. Only after a `refuse` has invited it. */
  wait: 12,
  /** service, count: answers `wait`, and holds as many slots for a moment */
  turn: 13,
  /** service, count: gives permits back */
  pass: 14,
  /**
   * whether to hold back `publish`, because the listeners are behind; whether a closing node must,
   * too
   */
  hold: 15,
  /** id, whether it is the last; some bytes of the cell of one value */
  part: 16,
  /**
   * series, cells heard, first cell kept, last ref of a listener, whether it stalled: see
   * `OfflineQueues`
   */
  resume: 17,
  /** the cells that listeners have got; without a field, it asks for that */
  receipt: 18,
  /** topic, version, the pids of the keepers that have all its messages: the node closes */
  farewell: 19,
  /** the milliseconds that the long turns of the node's event loop add to a round trip */
  busy: 20,
} as const

/** The messages and fields that a peer may send only after a `mark` has named them. */
export const FEATURE = {
  hold: 1,
  part: 2,
  resume: 4,
  farewell: 8,
  busy: 16,
  queued: 32,
  /**
   * No feature, but set from the start of a node's close. A bit leaves the size of a `mark` alone.
   */
  closing: 64,
  lateAcks: 128,
  /** No feature, but set while a node has no use for the association, other than a roll call. */
  unused: 256,
} as const
/** The features that every node of this release has. */
export const FEATURES =
  FEATURE.hold | FEATURE.part | FEATURE.farewell | FEATURE.busy | FEATURE.queued

/** A peer with this feature also sets `closing`. */
export const SAYS_IF_CLOSING = FEATURE.queued

/** A packet takes nothing more from this size on; its last value may be of any size. */
export const PACKET_BYTES = 64 * 1024
/** The messages and values of a packet. */
export const PACKET_VALUES = 256

/**
 * The type and the fields of a message. Readers take them by index: an array pattern runs an
 * iterator for each message until V8 has optimized the reader, which takes thousands of calls.
 */
export type Fields = readonly unknown[]

/** A received message. */
export interface Message {
  readonly fields: Fields
  readonly values: readonly Bytes[]
}

/** Builds one packet at a time, in memory that the next one reuses. */
export class PacketWriter {
  readonly #codec: CellCodec
  readonly #usual: Uint8Array = Buffer.allocUnsafeSlow(3 * PACKET_BYTES)
  #memory = this.#usual
  #length = 0
  #count = 0
  #messageAt = 0
  #valuesAt = 0
  #hasOnlyTopics = true

  constructor(codec: CellCodec) {
    this.#codec = codec
  }

  get isFull(): boolean {
    return this.#length >= PACKET_BYTES || this.#count > PACKET_VALUES
  }

  get hasOnlyTopics(): boolean {
    return this.#hasOnlyTopics
  }

  /** How many more values and bytes fit into the packet. */
  get room(): Room {
    return { count: PACKET_VALUES + 1 - this.#count, bytes: PACKET_BYTES - this.#length }
  }

  /** The number of messages and values in the packet. */
  get count(): number {
    return this.#count
  }

  /** The values of the last message so far. */
  get values(): Bytes {
    return { memory: this.#memory, start: this.#valuesAt, end: this.#length }
  }

  /** Begins a message. */
  message(fields: Fields, value?: Bytes): void {
    this.#hasOnlyTopics &&= fields[0] === MESSAGE.publish
    this.#messageAt = this.#length
    this.#length += LENGTH_BYTES
    this.value(this.#codec.encode(fields))
    this.#valuesAt = this.#length
    if (value !== undefined) this.value(value)
  }

  /** Adds a value to the last message, or several that follow each other. */
  value(cell: Bytes, count = 1): void {
    const needed = this.#length + cell.end - cell.start
    if (needed > this.#memory.length) {
      const larger = Buffer.allocUnsafeSlow(needed + PACKET_BYTES)
      larger.set(this.#memory.subarray(0, this.#length))
      this.#memory = larger
    }
    this.#length = copyTo(this.#memory, this.#length, cell)
    this.#count += count
    writeLength(this.#memory, this.#messageAt, this.#length)
  }

  /** Adds any bytes to the last message, as a cell. */
  bytes(bytes: Bytes): void {
    const start = this.#length
    this.#length += LENGTH_BYTES
    this.value(bytes)
    writeLength(this.#memory, start, this.#length)
  }

  /** Returns the packet, which is valid until the next message begins. */
  finish(): Uint8Array {
    const packet = this.#memory.subarray(0, this.#length)
    this.#memory = this.#usual
    this.#length = 0
    this.#count = 0
    this.#hasOnlyTopics = true
    return packet
  }
}

/** Returns the messages of a packet; undefined if it is malformed. */
export function readPacket(packet: Uint8Array, codec: CellCodec): Message[] | undefined {
  // The codec would otherwise create this view for each cell.
  const memory = Buffer.from(packet.buffer, packet.byteOffset, packet.length)
  const cells = splitCells({ memory, start: 0, end: memory.length })
  if (cells === undefined) return undefined
  const messages: Message[] = []
  for (const { start, end } of cells) {
    const values = splitCells({ memory, start: start + LENGTH_BYTES, end }) ?? []
    const fields = tryDecode(codec, values.shift())
    if (!Array.isArray(fields)) return undefined
    messages.push({ fields, values })
  }
  return messages
}

/** Returns the value of a cell of a peer, or the error: no decoded value is an `Error`. */
export function tryDecode(
  codec: CellCodec,
  cell: Bytes | undefined,
  isOwned: boolean = true,
): unknown {
  try {
    return cell === undefined
      ? new NotDecodableError('the value is missing')
      : codec.decode(cell, isOwned)
  } catch (error) {
    if (error instanceof NotDecodableError) return error
    throw error
  }
}

/** Returns whether a value is undefined, or headers that an envelope could carry. */
export function isHeaders(value: unknown): value is EnvelopeHeaders | undefined {
  return problemOfHeaders(value) === undefined
}
