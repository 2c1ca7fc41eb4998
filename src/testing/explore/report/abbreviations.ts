/** Shortens long values but keeps the parts in which similar values differ. */
import { escapeText } from '../../../common/base/escape-text.ts'
import { withUndefined } from '../../values.ts'

/** Maximum length of a value that is not abbreviated. */
const WHOLE_MAX = 160
/** Maximum length of a nested value that is not abbreviated. */
const PART_MAX = 48
/** Number of characters of a long string to show at its start, and on each side of a difference. */
const WINDOW = 16
const FIELDS_MAX = 12
/** Items that start within this many characters of a list or object are always shown. */
const BEGINNING = 20
const LIKES_MAX = 200

/** The path to a nested value. Within a string, the key is an offset. */
type Place = readonly string[]

/**
 * Abbreviates the JSON values of a diagram. Values are compared within a group, such as all
 * messages with one name.
 */
export class Abbreviations {
  readonly #groups = new Map<string, Map<string, unknown>>()

  /** @returns a function that formats the value. Call it after all values have been added */
  add(group: string, json: unknown): () => string {
    const text = JSON.stringify(json)
    const likes = this.#groups.get(group) ?? new Map<string, unknown>()
    this.#groups.set(group, likes.set(text, json))
    return () => {
      if (text.length <= WHOLE_MAX) return escapeText(withUndefined(text))
      const at = [...likes.keys()].indexOf(text)
      const near = [...likes.values()].slice(Math.max(0, at - LIKES_MAX), at + LIKES_MAX)
      const places = near.flatMap((like) => differences(json, like))
      return escapeText(withUndefined(shortened(json, places)))
    }
  }
}

/**
 * Returns the path of the first difference between two values or, for two objects, within each
 * field.
 */
function differences(a: unknown, b: unknown): readonly Place[] {
  if (!isContainer(a) || !isContainer(b) || Array.isArray(a)) return firstDifference(a, b)
  return Object.keys(a).flatMap((key) =>
    firstDifference(a[key], b[key]).map((place) => [key, ...place]),
  )
}

function firstDifference(a: unknown, b: unknown): readonly Place[] {
  if (a === b) return []
  if (typeof a === 'string' && typeof b === 'string') {
    let at = 0
    while (a[at] === b[at]) at++
    return [[`${at}`]]
  }
  if (!isContainer(a) || !isContainer(b)) return [[]]
  for (const key of Object.keys(a)) {
    const [place] = firstDifference(a[key], b[key])
    if (place !== undefined) return [[key, ...place]]
  }
  return []
}

function shortened(json: unknown, places: readonly Place[]): string {
  const text = JSON.stringify(json)
  if (text.length <= PART_MAX) return text
  const needed = new Set(places.map(([key]) => key))
  if (typeof json === 'string')
    return shortenedString(
      json,
      [...needed].map((key) => Number(key ?? 0)),
    )
  if (!isContainer(json)) return text
  const isList = Array.isArray(json)
  const keys = Object.keys(json)
  const parts: (string | number)[] = []
  let shownLength = 0
  for (const [at, key] of keys.entries()) {
    if (
      shownLength < BEGINNING ||
      needed.has(key) ||
      (isList ? at === 0 || at === keys.length - 1 : at < FIELDS_MAX)
    ) {
      const inner = places.flatMap(([first, ...rest]) => (first === key ? [rest] : []))
      parts.push(`${isList ? '' : `${JSON.stringify(key)}:`}${shortened(json[key], inner)}`)
      shownLength += `${parts.at(-1)},`.length
    } else parts.push(typeof parts.at(-1) === 'number' ? Number(parts.pop()) + 1 : 1)
  }
  const body = parts.map((part) => (typeof part === 'number' ? `…${part} more` : part)).join(',')
  return isList ? `[${body}]` : `{${body}}`
}

function shortenedString(text: string, offsets: readonly number[]): string {
  let [shown, end] = ['', 0]
  for (const offset of [0, ...offsets].toSorted((a, b) => a - b)) {
    const from = Math.max(end, offset - WINDOW)
    shown += (from > end ? '…' : '') + text.slice(from, offset + WINDOW)
    end = offset + WINDOW
  }
  return end >= text.length
    ? JSON.stringify(shown)
    : `${JSON.stringify(`${shown}…`)} (${text.length} characters)`
}

function isContainer(json: unknown): json is Readonly<Record<string, unknown>> {
  return typeof json === 'object' && json !== null
}
