/** The MessagePack codec for messages, which validates while it encodes and decodes. */
import type { Codec } from '../ports/codec.ts'
import { MessageDecoder } from './decoder.ts'
import { MessageEncoder } from './encoder.ts'
import { DEFAULT_LIMITS } from '../model/limits.ts'

/** Options for `messagePack`. */
export interface MessagePackOptions {
  readonly maxMessageValues: number
  /**
   * @internal Whether decoded binaries are views of the input buffer. If so, the caller must copy
   *   any that it keeps.
   */
  readonly lendsBinaries?: boolean
  /**
   * @internal Whether to convert values lossily: class instances as `JSON.stringify` would, and
   *   lone surrogates to U+FFFD, except in keys. Set it for messages, and never for stored data.
   */
  readonly converts?: boolean
}

/**
 * Creates a codec for null, boolean, number, string, bigint of up to 64 bits, `Uint8Array`, `Date`,
 * `undefined`, arrays and plain objects. Any other value causes an error with its path, unless the
 * `converts` option covers that value.
 *
 * The bytes are plain MessagePack with the extension types of `extensions.ts`.
 *
 * @param options.maxMessageValues the largest number of keys and values in a message, both when
 *   encoding and when decoding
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
      // Use a separate encoder for a re-entrant call, which a getter in the message can make.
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
