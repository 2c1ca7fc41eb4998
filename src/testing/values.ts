/** Compares and formats application values, for checks, models, diagrams and pages. */
import { isAnyArrayBuffer, isBoxedPrimitive, isRegExp } from 'node:util/types'
import { isBytes, isDate, isError, isMap, isPlainObject, isSet } from '../common/base/built-ins.ts'
import { toJson } from '../common/codec/json-message.ts'
import { ClusterError } from '../common/model/cluster-error.ts'

/**
 * Matches tags such as `$date`, which encode non-JSON values. A real object whose only key is such
 * a tag is wrapped in `$object`, to avoid ambiguity.
 */
const TAG = /^\$(bigint|bytes|date|undefined|number|object|map|set)$/

/** Returns the text for an object whose content cannot be read. */
type OnOpaque = (value: object) => string

/**
 * A cache of the texts of immutable objects. It pays off because a model's states share most of
 * their parts.
 */
type Known = WeakMap<object, string>

/**
 * Returns a text that is equal for equal values. It ignores classes, undefined fields, and the
 * order of object keys and of Map and Set items. It uses `toJSON` if present.
 * @throws ClusterError `INVALID_ARGUMENT` for an object with only private fields, unless `onOpaque`
 *   is given
 */
export function keyOf(value: unknown, onOpaque: OnOpaque = refuse): string {
  return write(value, true, onOpaque, [])
}

/**
 * Like `keyOf`, but key order and undefined fields matter, because a model's `step` may depend on
 * them.
 */
export function stateKeyOf(state: unknown, onOpaque: OnOpaque, known: Known): string {
  return write(state, false, onOpaque, [], known)
}

/** Compares two values by `keyOf`. */
export function isSame(a: unknown, b: unknown): boolean {
  return a === b || keyOf(a) === keyOf(b)
}

/**
 * Converts a value to JSON, using the tags of `toJson` and a few more, such as `$map` and `$set`.
 * Never throws.
 */
export function jsonOf(value: unknown): unknown {
  try {
    return JSON.parse(write(value, false, (one) => `${classOf(one)} that cannot be shown`, []))
  } catch (error) {
    return `cannot be shown: ${String(error)}`
  }
}

/** Formats a value on one line. */
export function textOf(value: unknown): string {
  return withUndefined(JSON.stringify(jsonOf(value)))
}

/**
 * Replaces the `$undefined` tag in JSON text with `undefined`. The contents of a string cannot
 * match, because its quotes are escaped.
 */
export function withUndefined(json: string): string {
  return json.replaceAll('{"$undefined":true}', 'undefined')
}

/** @param path the enclosing objects, used to detect cycles */
function write(
  value: unknown,
  isKey: boolean,
  onOpaque: OnOpaque,
  path: object[],
  known?: Known,
): string {
  if (typeof value === 'string') return JSON.stringify(value)
  if (!isKey && Object.is(value, -0)) return JSON.stringify(toJson(value))
  if (Number.isFinite(value) || typeof value === 'boolean' || value === null) return `${value}`
  if (typeof value === 'function') return '"[function]"'
  if (typeof value === 'symbol') return JSON.stringify(String(value))
  if (typeof value !== 'object') return JSON.stringify(toJson(value))
  if (path.includes(value)) return `{"$circular":${path.length - path.indexOf(value)}}`
  const former = known?.get(value)
  if (former !== undefined) return former
  path.push(value)
  const text = writeObject(value, isKey, onOpaque, (inner) =>
    write(inner, isKey, onOpaque, path, known),
  )
  path.pop()
  // Do not cache a cycle, because its text depends on where it is entered.
  if (known && path.length > 1 && !text.includes('$circular')) known.set(value, text)
  return text
}

function writeObject(
  value: object,
  isKey: boolean,
  onOpaque: OnOpaque,
  inner: (value: unknown) => string,
): string {
  if (Array.isArray(value)) return `[${Array.from(value, inner)}]`
  const fields = value as Readonly<Record<string, unknown>>
  const isPlain = isPlainObject(value)
  if (!isPlain && (isBytes(value) || isDate(value))) return JSON.stringify(toJson(value))
  const own: unknown = typeof fields['toJSON'] === 'function' ? fields['toJSON']() : value
  if (own !== value) return inner(own)
  if (!isPlain) {
    if (isMap(value)) return `{"$map":[${Array.from(value, inner).sort()}]}`
    if (isSet(value)) return `{"$set":[${Array.from(value, inner).sort()}]}`
    if (isError(value)) return inner({ $error: `${value.name}: ${value.message}`, ...fields })
    if (isAnyArrayBuffer(value)) return inner(new Uint8Array(value))
    if (isRegExp(value)) return inner({ $regexp: String(value) })
    if (isBoxedPrimitive(value)) return inner(fields.valueOf())
    if (isOpaque(value)) return inner(onOpaque(value))
  }
  const keys = Object.keys(value).filter((key) => !isKey || fields[key] !== undefined)
  let text = ''
  for (const key of isKey && keys.length > 1 ? keys.sort() : keys) {
    text += `${text === '' ? '' : ','}${JSON.stringify(key)}:${inner(fields[key])}`
  }
  return keys.length === 1 && TAG.test(keys[0] as string) ? `{"$object":{${text}}}` : `{${text}}`
}

/**
 * Returns whether an object has only hidden content, as opposed to being empty like `new Noop()`.
 * JavaScript cannot list private fields, so this inspects the class's source. A false positive only
 * makes the user add a `toJSON`.
 */
function isOpaque(value: object): boolean {
  if (Object.keys(value).length > 0 || ArrayBuffer.isView(value)) return false
  for (let type = value.constructor; type?.name; type = Object.getPrototypeOf(type))
    if (/\.#|PrivateField|__private/.test(String(type))) return true
  return Symbol.toStringTag in value
}

function classOf(value: object): string {
  return `an instance of ${value.constructor?.name}`
}

function refuse(value: object): never {
  const problem = `a check cannot compare ${classOf(value)}, because it has no public fields`
  throw new ClusterError('INVALID_ARGUMENT', `${problem}: use plain data, or add a toJSON method`)
}
