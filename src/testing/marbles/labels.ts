/** Assigns letters to the values in a marble test's output. */
import { type MarbleDefinition, type MarblePart, marbleProblem } from './marble-test.ts'
import { isObservable } from 'rxjs'
import { type MarbleNotation, renderNotation } from './notation.ts'
import { renderDefinition } from './render.ts'
import { notationOf, valueOf } from './values.ts'

const LETTER_ORDER = 'pqrstuvwxyzabcdefghijklmnoPQRSTUVWXYZABCDEFGHIJKLMNO'

/** Assigns letters to values, in the order of the calls. */
export interface Labels {
  /**
   * Returns the letter of a value. A new value gets an unused letter.
   * @param preferred the letter to give a new value, if that letter is unused
   */
  of(value: unknown, preferred?: string): string
  /** The letters that `of` has assigned, in order of first use. Excludes the input's letters. */
  readonly assigned: readonly MarbleDefinition[]
}

/**
 * Creates the letter assignment for a test's output. A value keeps the letter that it has in the
 * input, or in the previous expected output.
 *
 * A new value gets the capital of the input letter with the same message, if that is unused.
 * Otherwise it gets the first unused letter from `p` on.
 * @param labelledValues the input letters with their values. Several letters may have the same
 *   value
 * @param previous the definitions in the current expected output
 */
export function assignLabels(
  labelledValues: readonly (readonly [letter: string, value: unknown])[],
  previous: readonly MarbleDefinition[],
): Labels {
  const labelByText = new Map<string, string>()
  const labelByStream = new Map<unknown, string>()
  const used = new Set(labelledValues.map(([letter]) => letter))
  for (const [letter, value] of labelledValues) {
    const text = identityText(value)
    if (!labelByText.has(text)) labelByText.set(text, letter)
  }
  const previousTexts = previous.map(({ letter, value }) => ({
    letter,
    texts: textsFor(letter, value),
  }))
  const previousLetters = new Set(previous.map(({ letter }) => letter))
  const assigned: MarbleDefinition[] = []
  const isFree = (letter: string): boolean => !used.has(letter) && !previousLetters.has(letter)
  const chooseLetter = (value: unknown, preferred: string | undefined): string => {
    const text = identityText(value)
    const previousMatch = previousTexts.find(
      (one) => one.texts.includes(text) && !used.has(one.letter),
    )
    if (previousMatch !== undefined) return previousMatch.letter
    const capital = preferred ?? capitalLetterFor(value, labelledValues)
    const choices = [...(capital === undefined ? [] : [capital]), ...LETTER_ORDER]
    const choice = choices.find(isFree) ?? choices.find((letter) => !used.has(letter))
    if (choice === undefined)
      throw marbleProblem(
        'there are more than 52 different values: use fewer, because each one needs a letter',
      )
    return choice
  }
  return {
    assigned,
    of(value, preferred) {
      const key = isObservable(value) ? value : identityText(value)
      const found = typeof key === 'string' ? labelByText.get(key) : labelByStream.get(key)
      if (found !== undefined) return found
      const letter = chooseLetter(value, preferred)
      used.add(letter)
      if (typeof key === 'string') labelByText.set(key, letter)
      else labelByStream.set(key, letter)
      assigned.push({ letter, value: withoutImpliedId(letter, notationOf(value)) })
      return letter
    },
  }
}

/**
 * Renders the output twice. The first pass finds the previous definitions that are no longer used,
 * so that the second can reuse their letters.
 * @param previous the definitions in the current expected output
 * @param render renders the output, keeping the letters of the given definitions
 */
export function assignTwice(
  previous: readonly MarbleDefinition[],
  render: (previous: readonly MarbleDefinition[]) => MarblePart,
): MarblePart {
  const used = new Set(render(previous).definitions.map(renderDefinition))
  return render(previous.filter((definition) => used.has(renderDefinition(definition))))
}

/** Returns a canonical text for a value, with sorted keys, and with the `msgId` of an envelope. */
function identityText(value: unknown): string {
  return canonicalText(notationOf(value))
}

function canonicalText(notation: MarbleNotation): string {
  if (!('json' in notation)) return renderNotation(notation)
  const sorted = { ...notation, json: withSortedKeys(notation.json) }
  if (!('headers' in sorted) || sorted.headers === undefined) return renderNotation(sorted)
  return renderNotation({ ...sorted, headers: withSortedKeys(sorted.headers) })
}

/**
 * Returns the canonical texts that a definition matches. An envelope matches both as written, and
 * with the `msgId` that its letter implies.
 */
function textsFor(letter: string, value: MarbleNotation): readonly string[] {
  return value.kind === 'literal'
    ? [value.text]
    : [identityText(valueOf(letter, value)), canonicalText(value)]
}

/** Omits a `msgId` that the letter implies. */
function withoutImpliedId(letter: string, notation: MarbleNotation): MarbleNotation {
  if (notation.kind !== 'envelope' || notation.as !== letter) return notation
  const { as: _as, ...rest } = notation
  return rest
}

function capitalLetterFor(
  value: unknown,
  labelledValues: readonly (readonly [letter: string, value: unknown])[],
): string | undefined {
  const message = messageOf(value)
  const same = labelledValues.find(([, other]) => messageOf(other) === message)
  return same?.[0].toUpperCase()
}

function messageOf(value: unknown): string {
  const notation = notationOf(value)
  return 'json' in notation ? withSortedKeys(notation.json) : ''
}

function withSortedKeys(json: string): string {
  if (json === 'undefined') return json
  return JSON.stringify(JSON.parse(json), (_key, inner: unknown) =>
    typeof inner === 'object' && inner !== null && !Array.isArray(inner)
      ? Object.fromEntries(Object.entries(inner).toSorted(([a], [b]) => (a < b ? -1 : 1)))
      : inner,
  )
}
