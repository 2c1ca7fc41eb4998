/** Converts messages to JSON and back without loss, for recordings and `rx-cluster up --json`. */
import { DEPTH_MAX } from './limits.ts'
import { isBytes, isDate } from '../base/built-ins.ts'
import { defineOwn } from '../base/define-own.ts'

/**
 * Matches the key of a tagged object such as `{ "$date": … }`, which encodes a value that JSON
 * cannot represent.
 */
const TAG = /^\$(?:bigint|bytes|date|undefined|number|object)$/

/**
 * Converts a message to JSON values that `fromJson` converts back.
 *
 * A `bigint` becomes `{ "$bigint": "5" }`, a `Uint8Array` `{ "$bytes": "<base64>" }`, a `Date`
 * `{ "$date": "<ISO>" }`, `undefined` `{ "$undefined": true }`, a number that JSON lacks
 * `{ "$number": "NaN" }`. A user's object that looks like one of these is escaped as
 * `{ "$object": { … } }`.
 */
export function toJson(value: unknown): unknown {
  if (typeof value === 'bigint') return { $bigint: String(value) }
  if (value === undefined) return { $undefined: true }
  if (typeof value === 'number')
    return isJsonNumber(value) ? value : { $number: formatNumber(value) }
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map(toJson)
  if (isBytes(value)) return { $bytes: Buffer.from(value).toString('base64') }
  if (isDate(value)) return { $date: Number.isNaN(Number(value)) ? null : value }
  const keys = Object.keys(value)
  const json = mapFields(value, keys, toJson)
  return isTagged(keys) ? { $object: json } : json
}

/** Writes a value on one line. Different messages have different texts. */
export function jsonText(value: unknown): string {
  return JSON.stringify(toJson(value))
}

/** Converts the result of `toJson` back to the message. */
export function fromJson(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map(fromJson)
  const keys = Object.keys(value)
  const decoded = isTagged(keys) ? fromTagged(keys[0], Reflect.get(value, keys[0])) : undefined
  return decoded === undefined ? mapFields(value, keys, fromJson) : decoded.value
}

/** Parses the result of `jsonText` into a new copy of the message. */
export function parseJsonText(text: string): unknown {
  const json: unknown = JSON.parse(text)
  return text.includes('"$') ? fromJson(json) : json
}

/**
 * Returns whether parsed JSON is nested more deeply than any valid message could be. Call it before
 * `fromJson` or `JSON.stringify`, which would overflow the stack.
 *
 * @param room the levels that are still allowed. The default is twice `DEPTH_MAX`, because
 *   `$object` can double each level, plus a few for the enclosing line of a file
 */
export function isTooDeep(json: unknown, room = 2 * DEPTH_MAX + 8): boolean {
  if (typeof json !== 'object' || json === null) return false
  const values: readonly unknown[] = Array.isArray(json) ? json : Object.values(json)
  return room === 0 || values.some((inner) => isTooDeep(inner, room - 1))
}

/**
 * Decodes the value of a tagged object. Returns undefined if the value does not fit the tag, in
 * which case the object is an ordinary one.
 */
function fromTagged(key: string, inner: unknown): { readonly value: unknown } | undefined {
  switch (key) {
    case '$undefined':
      return inner === true ? { value: undefined } : undefined
    case '$date':
      if (inner === null) return { value: new Date(NaN) }
      return typeof inner === 'string' ? { value: new Date(inner) } : undefined
    case '$object': {
      const isObject = typeof inner === 'object' && inner !== null && !Array.isArray(inner)
      return isObject ? { value: mapFields(inner, Object.keys(inner), fromJson) } : undefined
    }
  }
  if (typeof inner !== 'string') return undefined
  if (key === '$bigint') return /^-?\d+$/.test(inner) ? { value: BigInt(inner) } : undefined
  if (key === '$bytes') return { value: Uint8Array.from(Buffer.from(inner, 'base64')) }
  return /^(?:NaN|-?Infinity|-0)$/.test(inner) ? { value: Number(inner) } : undefined
}

function isTagged(keys: readonly string[]): keys is readonly [string] {
  return keys.length === 1 && TAG.test(keys[0] as string)
}

/** Copies an object with converted values. A loop is five times as fast as `Object.fromEntries`. */
function mapFields(
  object: object,
  keys: readonly string[],
  convert: (value: unknown) => unknown,
): Record<string, unknown> {
  const copy: Record<string, unknown> = {}
  for (const key of keys) {
    const value = convert((object as Record<string, unknown>)[key])
    if (key in copy) defineOwn(copy, key, value)
    else copy[key] = value
  }
  return copy
}

function isJsonNumber(value: number): boolean {
  return Number.isFinite(value) && !Object.is(value, -0)
}

function formatNumber(value: number): string {
  return Object.is(value, -0) ? '-0' : String(value)
}
