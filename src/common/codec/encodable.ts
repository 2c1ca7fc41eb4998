/** Finds the first value of a message that cannot be encoded, with its path. */
import { DEPTH_MAX } from './limits.ts'
import { isDetached } from '../base/is-detached.ts'
import { describeValue, formatPath } from '../base/describe-value.ts'
import { toText } from '../base/thrown-text.ts'
import { NotEncodableError } from '../ports/codec.ts'
import { intrinsicLength, kindIn } from './object-kind.ts'
import { Refusal, standIn } from './stand-in.ts'

const INT64_MIN = -(2n ** 63n)
const UINT64_MAX = 2n ** 64n - 1n

/** What to send instead of an instance of a class. */
const INSTEAD: Readonly<Record<string, string>> = {
  Map: 'Object.fromEntries(map) or [...map]',
  Set: '[...set]',
  Error: '{ message: error.message }',
  ArrayBuffer: 'new Uint8Array(buffer)',
  Promise: 'its value',
}

/** The keys to the value being checked, from the outside in. Only the first `depth` count. */
const path: (string | number)[] = []
/** The objects that contain the value being checked, and the instances that those stand in for. */
const holders = new Set<object>()
let depth = 0
let values = 0
let maxValues = 0
let converts = false

/** Returns whether an int64 or a uint64 holds the value. */
export function isEncodableBigint(value: bigint): boolean {
  return value >= INT64_MIN && value <= UINT64_MAX
}

/**
 * Checks every value of a message.
 *
 * @param max the largest number of keys and values
 * @param isConverting see `MessagePackOptions.converts`
 * @throws NotEncodableError with the path of the first value that cannot be encoded, or of the
 *   array or object whose keys and values are too many
 */
export function assertEncodable(msg: unknown, max: number, isConverting: boolean): void {
  converts = isConverting
  depth = 0
  values = 1
  maxValues = max
  try {
    check(msg)
  } catch (error) {
    if (error instanceof NotEncodableError) throw error
    // The error of a getter, a proxy or `toJSON`.
    throw notEncodable(`a value that cannot be read (${toText(error)})`)
  } finally {
    holders.clear()
  }
}

function check(value: unknown): void {
  switch (typeof value) {
    case 'string':
      if (!converts) checkText(value)
      return
    case 'number':
    case 'boolean':
    case 'undefined':
      return
    case 'object':
      if (value === null) return
      if (holders.has(value)) throw notEncodable('a cycle')
      holders.add(value)
      checkObject(value)
      holders.delete(value)
      return
    case 'bigint':
      if (!isEncodableBigint(value)) throw notEncodable('a bigint larger than 64 bits')
      return
    default:
      throw notEncodable(describeValue(value))
  }
}

function checkObject(value: object): void {
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype === Object.prototype || prototype === null) checkRecord(value)
  else if (prototype === Array.prototype && Array.isArray(value)) checkArray(value)
  else if (prototype === Uint8Array.prototype || prototype === Buffer.prototype) {
    checkBytes(value as Uint8Array)
  }
  // Throws for an object that only inherits from Date.
  else if (prototype === Date.prototype) Date.prototype.getTime.call(value)
  else checkForeign(value)
}

function checkForeign(value: object): void {
  switch (kindIn(value, converts)) {
    case 'map':
      return checkRecord(value)
    case 'array':
      return checkArray(value as readonly unknown[])
    case 'bytes':
      return checkBytes(value as Uint8Array)
    case 'date':
      return
    default: {
      const plain = converts ? standIn(value) : new Refusal(value, '')
      if (plain instanceof Refusal) throw notEncodable(describeRefusal(plain))
      return check(plain)
    }
  }
}

function checkBytes(bytes: Uint8Array): void {
  if (intrinsicLength(bytes) === 0 && isDetached(bytes.buffer)) {
    throw notEncodable('bytes whose buffer has been transferred: send a copy')
  }
}

function checkRecord(value: object): void {
  const record = value as Readonly<Record<string, unknown>>
  const keys = Object.keys(record)
  if (Object.getOwnPropertySymbols(record).length > 0) throw notEncodable('a symbol as a key')
  const level = enter(keys.length * 2)
  for (let index = 0; index < keys.length; index++) {
    const key = keys[index] as string
    path[level] = key
    if (key === '__proto__') throw notEncodable('a reserved key name')
    checkText(key)
    check(record[key])
  }
  depth = level
}

function checkArray(array: readonly unknown[]): void {
  const { length } = array
  const level = enter(length)
  for (let index = 0; index < length; index++) {
    path[level] = index
    const value = array[index]
    if (value === undefined && !(index in array)) throw notEncodable('a hole in an array')
    check(value)
  }
  depth = level
}

/** Enters an array or an object. @returns the index of its keys in `path` */
function enter(keysAndValues: number): number {
  if (depth >= DEPTH_MAX)
    throw new NotEncodableError('msg', `more than ${DEPTH_MAX} levels of arrays and objects`)
  values += keysAndValues
  if (values > maxValues) {
    const found = `more than ${maxValues} keys and values in total (maxMessageValues)`
    throw new NotEncodableError(formatPath('msg', path.slice(0, depth)), found, 'too-complex')
  }
  return depth++
}

function checkText(text: string): void {
  if (!text.isWellFormed()) throw notEncodable('a lone surrogate')
}

function notEncodable(found: string): NotEncodableError {
  return new NotEncodableError(formatPath('msg', path.slice(0, depth)), found)
}

function describeRefusal({ value, why }: Refusal): string {
  const name: unknown = value.constructor?.name
  if (typeof name !== 'string' || name === '')
    return `an object with an unusual prototype${why}: send a plain object`
  const plain = converts ? 'a plain object, or let toJSON() return its data' : 'a plain object'
  return `an instance of ${name}${why}: send ${INSTEAD[name] ?? plain}`
}
