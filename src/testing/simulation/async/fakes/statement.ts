/**
 * Extracts the SQL statement from a call to a fake, to distinguish the uses of a generic method
 * such as `query`.
 */
import { textProperty } from '../../../../common/base/thrown-text.ts'

/**
 * Matches text of at least three words. Anything shorter is taken as a key or name, not a
 * statement.
 */
const WORDS = /\S\s+\S+\s+\S/
/** Matches the literals in an SQL statement: quoted strings, hexadecimal ids and numbers. */
const LITERALS = /'[^']*'|\b[\da-f-]{16,}\b|(?<![\w$])\d+/g

/**
 * Returns a call's SQL statement with its literals replaced by `?`, or undefined if there is none.
 * SQL drivers take a string, a tagged template, or an object with `text` or `sql`.
 */
export function statementOf([first]: readonly unknown[]): string | undefined {
  const isTemplate = Array.isArray(first) && first.every((part) => typeof part === 'string')
  const statement = isTemplate
    ? first.join('?')
    : (textProperty(first, 'text') ?? textProperty(first, 'sql') ?? first)
  if (typeof statement !== 'string' || !WORDS.test(statement)) return undefined
  return statement.replaceAll(LITERALS, '?').replaceAll(/\s+/g, ' ').trim()
}
