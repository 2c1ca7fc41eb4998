/** Describes values and paths for error messages; the text is short however large the value is. */
import { isDate } from './built-ins.ts'
import { describeHidden, looksSecret, startLooksSecret } from './secret-text.ts'
import { jsonLine } from './escape-text.ts'

const TEXT_LENGTH_MAX = 60
const NAME = /^[\p{L}_$][\p{L}\p{N}_$]{0,59}$/u

/** Truncates a text to at most `lengthMax` UTF-16 code units. A truncated text ends with `…`. */
export function truncate(text: string, lengthMax = TEXT_LENGTH_MAX): string {
  return text.length <= lengthMax ? text : `${text.slice(0, lengthMax - 1)}…`
}

/**
 * Describes a value in a few words, and hides strings that may be secrets. The cost does not depend
 * on the size of the value.
 */
export function describeValue(value: unknown): string {
  if (typeof value === 'string') return describeText(value)
  if (typeof value === 'bigint') return `${truncate(value.toString())}n`
  if (typeof value === 'function') return 'a function'
  if (typeof value === 'symbol') return 'a symbol'
  if (Array.isArray(value)) return `an array of length ${value.length}`
  if (ArrayBuffer.isView(value)) return `${value.byteLength} bytes`
  if (isDate(value)) return 'a date'
  return typeof value === 'object' && value !== null ? 'an object' : String(value)
}

/** Quotes the start of a text, or hides the text if its start may contain part of a secret. */
export function describeText(text: string, lengthMax = TEXT_LENGTH_MAX): string {
  return startLooksSecret(text, lengthMax)
    ? describeHidden(text)
    : jsonLine(truncate(text, lengthMax))
}

/**
 * Formats a path as `root.votes[2]["a b"]`.
 *
 * @param root the prefix of the path. If it is empty, the path begins with its first key
 * @param keys the keys from outermost to innermost. A number is an array index
 */
export function formatPath(root: string, keys: readonly unknown[]): string {
  const path = keys.map(formatKey).join('')
  return root === '' && path.startsWith('.') ? path.slice(1) : `${root}${path}`
}

function formatKey(key: unknown): string {
  const isName = typeof key === 'string' && NAME.test(key) && !looksSecret(key)
  return isName ? `.${key}` : `[${describeValue(key)}]`
}
