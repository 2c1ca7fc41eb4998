/**
 * The format of stored values. They stay encoded, so that no caller shares memory with the state.
 */
import { messagePack } from '../../../common/codec/message-pack.ts'

/**
 * The MessagePack encoding of a value. A short value is kept as a Latin-1 string, which has 16
 * bytes of overhead, compared with about 200 for a `Uint8Array`.
 */
export type StoredValue = string | Uint8Array

const STRING_BYTES_MAX = 2_048
/** The limit is set too high to ever apply, because a value has at most 1 MiB. */
const codec = messagePack({ maxMessageValues: 2 ** 21 })
const scratch = Buffer.alloc(STRING_BYTES_MAX)

/** Copies encoded bytes into a `StoredValue`. */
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
