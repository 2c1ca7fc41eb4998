/** The interface for encoding messages to bytes, and decoding them. */

/** Encodes and decodes messages. */
export interface Codec {
  readonly name: string
  /**
   * Encodes one message, leaving `headroom` bytes at the start for the caller to fill.
   *
   * The bytes must not change until `recycle` is called. They may share memory with other messages,
   * and should directly follow the previous message, so that a batch can be copied in one step.
   *
   * @param headroom 0 to 255 bytes
   * @param binaries collects binary data that is kept out of the encoded message
   * @param receiver recycled memory is reused only for messages to the same receiver
   * @throws NotEncodableError with the path of the first value that cannot be encoded, or if the
   *   message exceeds the codec's limit on keys and values
   */
  encode(msg: unknown, headroom: number, binaries?: BinaryTaker, receiver?: number): EncodedMessage
  /**
   * Decodes the message in `bytes` between `start` and `end`.
   *
   * The result must not share memory with `bytes`, unless `owned` is true. In that case nothing
   * else uses the bytes, so a large `Uint8Array` may be a view of them.
   *
   * @param binaries the binary data that was kept out of the encoded message; the result may share
   *   memory with it
   * @throws NotDecodableError if the bytes are not a valid message or exceed the codec's limit on
   *   keys and values. No other error is thrown
   */
  decode(
    bytes: Uint8Array,
    start: number,
    end: number,
    owned?: boolean,
    binaries?: SeparateBinaries,
  ): unknown
  /** Reclaims the memory of an encoded message of 32 KiB or more once it is no longer needed. */
  recycle(memory: Uint8Array): void
}

/**
 * Collects the `Uint8Array`s that are sent separately, instead of being copied into the encoded
 * message.
 */
export interface BinaryTaker {
  /**
   * Takes a `Uint8Array` to send separately. Returns false if the codec must encode it inline.
   *
   * @param length the array's real length, even if its `length` property was overridden
   * @param offset the position in the encoded message where its bytes belong
   */
  take(bytes: Uint8Array, length: number, offset: number): boolean
}

/** The large `Uint8Array`s of a message, which are sent separately from its encoded bytes. */
export interface SeparateBinaries {
  readonly parts: readonly Uint8Array[]
  /**
   * For each part, the offset in the encoded message where its bytes belong, in ascending order.
   */
  readonly offsets: readonly number[]
  /** The total length of the parts. */
  readonly bytes: number
}

/**
 * An encoded message, as the range from `start` to `end` of `memory`. The range begins with the
 * headroom that the caller asked for.
 */
export interface EncodedMessage {
  readonly memory: Uint8Array
  readonly start: number
  readonly end: number
  /**
   * The number of keys and values in the message, including the root value. The bytes of binary
   * data are not counted.
   */
  readonly values: number
}

/** Thrown if a message contains an unsupported value, or too many values. */
export class NotEncodableError extends Error {
  override readonly name = 'NotEncodableError'
  /** The path of the offending value, such as `msg.votes[2]`. */
  readonly path: string
  readonly reason: 'not-encodable' | 'too-complex'

  constructor(path: string, found: string, reason: NotEncodableError['reason'] = 'not-encodable') {
    super(`${path}: cannot carry ${found}`)
    this.path = path
    this.reason = reason
  }
}

/** Thrown if bytes are not a valid message, or the message has too many keys and values. */
export class NotDecodableError extends Error {
  override readonly name = 'NotDecodableError'
  readonly reason: 'undecodable' | 'too-complex'

  constructor(message: string, reason: NotDecodableError['reason'] = 'undecodable') {
    super(message)
    this.reason = reason
  }
}
