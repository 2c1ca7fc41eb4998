/** Finds the numbers that `JSON.parse` would silently change. */
import { truncate } from './describe-value.ts'

const MAY_BE_INEXACT = /\d{16}|\d[eE]\+?\d{3}/
/** Strings are tracked by their quotes: a pattern for a whole one overflows the stack. */
const TOKEN = /\\.|"|-?\d[\d.eE+-]*/g

/**
 * Describes the first integer that would be rounded, or number that would overflow. A long integer
 * passes if it prints with the same digits again, as all output of `JSON.stringify` does.
 *
 * @param json valid JSON
 */
export function inexactNumber(json: string): string | undefined {
  if (!MAY_BE_INEXACT.test(json)) return undefined
  let isInString = false
  for (const [token] of json.matchAll(TOKEN)) {
    if (token === '"') isInString = !isInString
    else if (!isInString && !isExact(token)) {
      return `the number ${truncate(token)} would be rounded to ${Number(token)}`
    }
  }
  return undefined
}

function isExact(literal: string): boolean {
  const value = Number(literal)
  if (/[.eE]/.test(literal)) return Number.isFinite(value)
  return Number.isSafeInteger(value) || String(value) === literal
}
