/** Describes the keys of an object that have no meaning, for messages. */
import { closestName } from './closest-name.ts'
import { describeValue } from './describe-value.ts'

/** An input with more unknown keys than this does not contain a misspelt one. */
const SUGGESTIONS_MAX = 20

/** The value of a key with such a name is not shown. */
const SECRET_NAME = /secret/i

/** A key that is not known. */
export interface UnknownKey {
  readonly key: string
  /** `unknown key, got 5 (did you mean bufSize?)`. */
  readonly problem: string
}

/**
 * Returns the own keys of an object that are not known; those with the value `undefined` count as
 * left out.
 *
 * @param noun what a key is called in the messages
 * @param adviceFor returns what to do about a key whose purpose is known. It replaces "did you mean"
 */
export function unknownKeys(
  object: object,
  known: readonly string[],
  noun = 'key',
  adviceFor: (key: string) => string = () => '',
): readonly UnknownKey[] {
  return Object.entries(object)
    .filter(([key, value]) => value !== undefined && !known.includes(key))
    .map(([key, value], index) => {
      const found = SECRET_NAME.test(key) ? '' : `, got ${describeValue(value)}`
      const suggestion = index < SUGGESTIONS_MAX ? closestName(key, known) : undefined
      const hint = suggestion === undefined ? '' : ` (did you mean ${suggestion}?)`
      return { key, problem: `unknown ${noun}${found}${adviceFor(key) || hint}` }
    })
}
