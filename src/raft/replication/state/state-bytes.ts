/**
 * Encodes a state. It supports every value that a message can carry, and also `Map` and `Set`,
 * which states often contain.
 *
 *     Map([['a', 1]])    { '\0map': [['a', 1]] }
 *     Set([1])           { '\0set': [1] }
 *     { '\0x': 1 }       { '\0\0x': 1 }
 */
import { isMap, isPlainObject, isSet } from '../../../common/base/built-ins.ts'
import { NotEncodableError } from '../../../common/ports/codec.ts'
import { messagePack } from '../../../common/codec/message-pack.ts'

const MARK = '\0'
const MAP = `${MARK}map`
const SET = `${MARK}set`
/** A codec with practically no limit on the number of values, because a state is trusted. */
const codec = messagePack({ maxMessageValues: 2 ** 31 })

/**
 * Encodes a value, prefixed with the byte `kind`.
 *
 * @throws Error with the path of a value that cannot be encoded, such as an instance of a class
 */
export function encodeState(kind: number, value: unknown): Uint8Array {
  try {
    const { memory, start, end } = codec.encode(toPlain(value), 1)
    memory[start] = kind
    return memory.subarray(start, end)
  } catch (error) {
    if (!(error instanceof NotEncodableError)) throw error
    throw new NotEncodableError(error.path, error.message.replace(/^.*cannot carry /, ''))
  }
}

/** Decodes the value after the first byte. The result shares no memory with `bytes`. */
export function decodeState(bytes: Uint8Array): unknown {
  return fromPlain(codec.decode(bytes, 1, bytes.length))
}

function toPlain(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map(toPlain)
  if (isPlainObject(value)) return mapObject(value, (key) => `${MARK}${key}`, toPlain)
  if (isMap(value)) return { [MAP]: [...value].map(toPlain) }
  return isSet(value) ? { [SET]: [...value].map(toPlain) } : value
}

function fromPlain(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(fromPlain)
  if (!isPlainObject(value)) return value
  if (MAP in value) return new Map(fromPlain(value[MAP]) as [unknown, unknown][])
  if (SET in value) return new Set(fromPlain(value[SET]) as unknown[])
  return mapObject(value, (key) => key.slice(1), fromPlain)
}

/**
 * Converts the values of an object.
 * @param rename applied to the keys that begin with `MARK`
 */
function mapObject(
  value: object,
  rename: (key: string) => string,
  convert: (value: unknown) => unknown,
): object {
  const entries = Object.entries(value).map(([key, one]) => [
    key.startsWith(MARK) ? rename(key) : key,
    convert(one),
  ])
  return Object.fromEntries(entries) as object
}
