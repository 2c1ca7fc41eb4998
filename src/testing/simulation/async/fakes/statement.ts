/** Tells apart the statements of a method such as `query`, which may do everything. */
import { textProperty } from '../../../../common/base/thrown-text.ts'

/** A key or a name is shorter than three words. */
const WORDS = /\S\s+\S+\s+\S/
/** Quoted strings, ids and numbers. */
const LITERALS = /'[^']*'|\b[\da-f-]{16,}\b|(?<![\w$])\d+/g

/**
 * Returns the statement of a call without its literals, if it has one. SQL drivers take a string,
 * a tagged template, or an object with `text` or `sql`.
 */
export function statementOf([first]: readonly unknown[]): string | undefined {
  const isTemplate = Array.isArray(first) && first.every((part) => typeof part === 'string')
  const statement = isTemplate
    ? first.join('?')
    : (textProperty(first, 'text') ?? textProperty(first, 'sql') ?? first)
  if (typeof statement !== 'string' || !WORDS.test(statement)) return undefined
  return statement.replaceAll(LITERALS, '?').replaceAll(/\s+/g, ' ').trim()
}
