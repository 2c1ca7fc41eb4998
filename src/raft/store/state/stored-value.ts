/** Values as the store keeps them: encoded, so that no caller shares memory with the state. */
import { messagePack } from '../../../common/codec/message-pack.ts'

/**
 * The MessagePack bytes of a value. Short ones are a Latin-1 string, whose overhead is 16 bytes;
 * that of a `Uint8Array` is about 200.
 */
export type StoredValue = string | Uint8Array

const STRING_BYTES_MAX = 2_048
/** A value has at most 1 MiB, so this limit never applies. */
const codec = messagePack({ maxMessageValues: 2 ** 21 })
const scratch = Buffer.alloc(STRING_BYTES_MAX)

/** Copies encoded bytes. */
export function storedBytes(bytes: Uint8Array, start = 0, end = bytes.length): StoredValue {
  if (end - start > STRING_BYTES_MAX) return new Uint8Array(bytes.subarray(start, end))
  if (bytes instanceof Buffer) return bytes.toString('latin1', start, end)
  scratch.set(bytes.length === end - start ? bytes : bytes.subarray(start, end))
  return scratch.toString('latin1', 0, end - start)
}

/** @throws NotEncodableError */
export function encodeValue(value: unknown): StoredValue {
  const { memory, start, end } = codec.encode(value, 0)
  return storedBytes(memory, start, end)
}

/**
 * Returns a new copy of the value.
 *
 * @throws NotDecodableError
 */
export function decodeValue(stored: StoredValue): unknown {
  return typeof stored === 'string'
    ? codec.decode(scratch, 0, scratch.write(stored, 'latin1'))
    : codec.decode(stored, 0, stored.length)
}

/** Returns what the decoded value counts towards `maxMessageValues`. */
export function countValues(stored: StoredValue): number {
  return codec.encode(decodeValue(stored), 0).values
}
