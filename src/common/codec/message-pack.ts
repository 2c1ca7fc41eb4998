/** The codec for messages: MessagePack, checked while it is written and while it is read. */
import type { Codec } from '../ports/codec.ts'
import { MessageDecoder } from './decoder.ts'
import { MessageEncoder } from './encoder.ts'
import { DEFAULT_LIMITS } from '../model/limits.ts'

/** The limits of a codec. */
export interface MessagePackOptions {
  readonly maxMessageValues: number
  /** @internal Decoded binaries are views of the input: the caller copies what it keeps. */
  readonly lendsBinaries?: boolean
  /**
   * @internal A class instance is encoded as JSON would see it, and a lone surrogate as U+FFFD,
   * except in a key. Set it for messages, and never for what is stored.
   */
  readonly converts?: boolean
}

/**
 * Creates a codec for null, boolean, number, string, bigint of up to 64 bits, `Uint8Array`, `Date`,
 * `undefined`, arrays and plain objects. Refuses every other value with its path, unless it
 * `converts` that value.
 *
 * The bytes are plain MessagePack with the extension types of `extensions.ts`.
 *
 * @param options.maxMessageValues the largest number of keys and values of a message, either way
 */
export function messagePack({
  maxMessageValues: max,
  lendsBinaries,
  converts = false,
}: MessagePackOptions = DEFAULT_LIMITS): Codec {
  const decoder = new MessageDecoder(max, lendsBinaries)
  const encoder = new MessageEncoder(max, converts)
  let isEncoding = false
  return {
    name: 'messagepack',
    encode: (msg, headroom, binaries, receiver = 0) => {
      // A getter of the message may encode another message.
      if (isEncoding) {
        return new MessageEncoder(max, converts).encode(msg, headroom, binaries, receiver)
      }
      isEncoding = true
      try {
        return encoder.encode(msg, headroom, binaries, receiver)
      } finally {
        isEncoding = false
      }
    },
    recycle: (memory) => encoder.recycle(memory),
    decode: (bytes, start, end, owned = false, binaries) =>
      decoder.decode(bytes, start, end, owned, binaries),
  }
}
