/**
 * Formats the errors of a decoder (io-ts or any other) as lines, each with the path of the value.
 */
import { isObject } from './fields.ts'
import { describeValue, formatPath, truncate } from './describe-value.ts'
import { decoderIssuesOf, innerCodec, unknownTagOf } from './io-ts-errors.ts'

/**
 * The io-ts codecs whose member index appears in an error's context, but is not part of the value's
 * path.
 */
const CHOICE_TAGS = new Set(['IntersectionType', 'UnionType'])

interface ContextEntry {
  readonly key: string
  readonly type?: unknown
  readonly actual?: unknown
}

/** Options for `formatIssues`. */
export interface IssueFormat {
  /** A prefix for every path. By default, a path begins with its first key. */
  readonly root?: string
  /** The label that replaces an empty path, when an issue concerns the whole input. */
  readonly whole?: string
  /** The most issues to list. The rest are summarized as "and N more". */
  readonly max?: number
}

/**
 * Formats each error as a line: `msg.term: expected number, got "a"`.
 *
 * An io-ts error is read from its `context`, and other errors from their `path` and `message`, as
 * in zod. Anything else becomes one readable line. Never throws.
 *
 * @param error the `Left` of a decoder, or what the decoder threw
 */
export function formatIssues(error: unknown, format: IssueFormat): string[] {
  const { root = '', whole = root, max = Infinity } = format
  const errors: readonly unknown[] = Array.isArray(error)
    ? error
    : (decoderIssuesOf(error) ?? [error])
  const lines = errors.slice(0, max).map((each) => formatIssue(each, root, whole))
  if (lines.length === 0) return [`${whole}: not accepted`]
  const distinct = [...new Set(lines)]
  const omitted = errors.length - lines.length
  return omitted === 0 ? distinct : [...distinct, `${whole}: … and ${omitted} more`]
}

function formatIssue(error: unknown, root: string, whole: string): string {
  if (typeof error === 'string') return error
  if (!isObject(error)) return `${whole}: not accepted (${describeValue(error)})`
  const { message } = error
  const text = typeof message === 'string' && message !== '' ? message : undefined
  const context = error['context']
  if (isContext(context)) {
    const last = context.at(-1)
    const tag = text === undefined ? unknownTagOf(last?.type, last?.actual) : undefined
    if (tag !== undefined)
      return formatIssue({ ...tag, path: [...keysOf(context), ...tag.path] }, root, whole)
    const expected = `expected ${codecName(last?.type)}, got ${describeValue(last?.actual)}`
    return `${formatPath(root, keysOf(context)) || whole}: ${text ?? expected}`
  }
  const path: unknown = error['path']
  // Copy the path before `map`, which would call the constructor of arktype's path class with a
  // length.
  const keys = Array.isArray(path) ? [...path].map((key) => toKey(String(segmentKey(key)))) : []
  return `${formatPath(root, keys) || whole}: ${text ?? 'not accepted'}`
}

function keysOf(context: readonly ContextEntry[]): readonly (string | number)[] {
  return context.flatMap(({ key }, index) => {
    if (index === 0) return []
    return CHOICE_TAGS.has(codecTag(context[index - 1]?.type)) ? [] : [toKey(key)]
  })
}

/**
 * Returns the key of a Standard Schema path segment, which is either a key or a `{ key }` object.
 */
function segmentKey(segment: unknown): unknown {
  return isObject(segment) && 'key' in segment ? segment['key'] : segment
}

/** Converts a numeric key to a number, because io-ts stores array indexes as strings. */
function toKey(key: string): string | number {
  return /^\d{1,15}$/.test(key) ? Number(key) : key
}

function codecTag(codec: unknown): string {
  return String(innerCodec(codec)['_tag'])
}

function codecName(codec: unknown): string {
  const name = isObject(codec) ? codec['name'] : undefined
  return typeof name === 'string' && name !== '' ? truncate(name) : 'something else'
}

function isContext(value: unknown): value is readonly ContextEntry[] {
  return Array.isArray(value) && value.length > 0 && value.every(isContextEntry)
}

function isContextEntry(value: unknown): value is ContextEntry {
  return isObject(value) && typeof value['key'] === 'string'
}
