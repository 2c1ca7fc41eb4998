/** Finds the numbers that `JSON.parse` would silently change. */
import { truncate } from './describe-value.ts'

const MAY_BE_INEXACT = /\d{16}|\d[eE]\+?\d{3}/
/**
 * Matches an escape, a quote or a number. The caller tracks strings by their quotes, because a
 * regular expression for a whole string can overflow the stack.
 */
const TOKEN = /\\.|"|-?\d[\d.eE+-]*/g

/**
 * Describes the first number that `JSON.parse` would change: an integer that is rounded, or a
 * number that overflows. A long integer is accepted if it prints back with the same digits, which
 * is true of everything that `JSON.stringify` writes.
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
