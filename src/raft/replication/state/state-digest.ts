/**
 * The digest of a state whose machine has no `hash`. It covers what `encodeState` writes, so saving
 * and loading a snapshot does not change it. It ignores the order of keys and of the members of a
 * set.
 */
import { isBytes, isDate, isMap, isPlainObject, isSet } from '../../../common/base/built-ins.ts'
import { DEPTH_MAX } from '../../../common/codec/limits.ts'

/**
 * A state is not compared if a low estimate of its encoded size exceeds this limit. At this size, a
 * digest takes 3 to 7 ms, depending on the shape of the state.
 */
export const COMPARED_BYTES_MAX = 256 * 1024

/**
 * Objects that are known to have too many keys. They are remembered because even listing half a
 * million keys takes 200 ms.
 */
const TOO_LARGE = new WeakSet<object>()
const KEYS_MAX = COMPARED_BYTES_MAX / 4
const NOT_COMPARED = Symbol('not compared')
const KIND = {
  primitive: 1,
  text: 2,
  number: 3,
  bytes: 4,
  date: 5,
  array: 6,
  keys: 7,
  map: 8,
  set: 9,
}
const FLOAT = new DataView(new ArrayBuffer(8))

/**
 * Returns the digest of a state, or undefined if the state is too large or could not be saved in a
 * snapshot.
 */
export function stateDigest(state: unknown): number | undefined {
  // Count a lower bound of the size during the walk, because encoding a large state just to measure
  // it would block.
  let bytesAtLeast = 0
  const count = (bytes: number): void => {
    if ((bytesAtLeast += bytes) > COMPARED_BYTES_MAX) throw NOT_COMPARED
  }

  function digestOf(value: unknown, depth: number): number {
    count(typeof value === 'string' || isBytes(value) ? 1 + value.length : 1)
    if (typeof value === 'string') return textDigest(KIND.text, value)
    if (typeof value === 'number') return numberDigest(KIND.number, value)
    if (typeof value === 'function' || typeof value === 'symbol') throw NOT_COMPARED
    if (typeof value !== 'object' || value === null) return textDigest(KIND.primitive, `${value}`)
    if (depth > DEPTH_MAX) throw NOT_COMPARED
    const inner = (one: unknown): number => digestOf(one, depth + 1)
    let sum = 0
    if (Array.isArray(value)) {
      for (const item of value) sum = mix(sum + KIND.array, inner(item))
      return mix(KIND.array, sum)
    }
    if (isPlainObject(value)) {
      if (TOO_LARGE.has(value)) throw NOT_COMPARED
      const keys = Object.keys(value)
      if (keys.length > KEYS_MAX) TOO_LARGE.add(value)
      for (const key of keys) sum += mix(inner(key), inner(value[key]))
      return mix(KIND.keys, sum)
    }
    if (isMap(value)) {
      for (const [key, item] of value) sum += mix(inner(key), inner(item))
      return mix(KIND.map, sum)
    }
    if (isSet(value)) {
      for (const item of value) sum += inner(item)
      return mix(KIND.set, sum)
    }
    if (isBytes(value)) return value.reduce((digest, byte) => mix(digest + 1, byte), KIND.bytes)
    if (isDate(value)) return numberDigest(KIND.date, value.getTime())
    throw NOT_COMPARED
  }

  try {
    return digestOf(state, 0)
  } catch (error) {
    if (error !== NOT_COMPARED) throw error
    return undefined
  }
}

function textDigest(kind: number, text: string): number {
  let digest = kind
  for (let at = 0; at < text.length; at++) digest = mix(digest, text.charCodeAt(at))
  return mix(digest, text.length)
}

function numberDigest(kind: number, value: number): number {
  // Hash NaN and zero as text, because NaN has many bit patterns and -0 must equal 0.
  if (!value) return textDigest(kind, `${value}`)
  FLOAT.setFloat64(0, value)
  return mix(mix(kind, FLOAT.getInt32(0)), FLOAT.getInt32(4))
}

/** Combines two numbers of 32 bits, in order. The factors are those of MurmurHash3's finalizer. */
function mix(first: number, second: number): number {
  const joined = Math.imul(Math.imul(first, 0x85_eb_ca_6b) ^ second, 0xc2_b2_ae_35)
  return joined ^ (joined >>> 15)
}
