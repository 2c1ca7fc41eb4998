/** Parses the JSON that users give to commands. */
import { CommandError } from './errors.ts'
import { inexactNumber } from '../base/exact-json.ts'

/** @throws SyntaxError for invalid JSON, CommandError for a number that would be rounded */
export function parseExactJson(text: string): unknown {
  const value: unknown = JSON.parse(text)
  const problem = inexactNumber(text)
  if (problem === undefined) return value
  throw new CommandError(`${problem}: write it in double quotes, or as {"$bigint":"<digits>"}`)
}
