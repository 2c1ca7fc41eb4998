/** Describes the unknown keys of an object, for error messages. */
import { closestName } from './closest-name.ts'
import { describeValue } from './describe-value.ts'

/** The most unknown keys that get a "did you mean" hint. With more, the cause is not a typo. */
const SUGGESTIONS_MAX = 20

/** Matches the keys whose values must not appear in messages. */
const SECRET_NAME = /secret/i

export interface UnknownKey {
  readonly key: string
  /** The text for the error message, such as `unknown key, got 5 (did you mean bufSize?)`. */
  readonly problem: string
}

/**
 * Returns the own keys of an object that are not in `known`. Keys whose value is `undefined` are
 * ignored.
 *
 * @param noun what a key is called in the messages
 * @param adviceFor returns specific advice for an unknown key, which replaces "did you mean"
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
