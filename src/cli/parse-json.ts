/** Parses the JSON that users give to commands. */
import { DEPTH_MAX } from '../common/codec/limits.ts'
import { isTooDeep } from '../common/codec/json-message.ts'
import { CommandError } from './errors.ts'
import { inexactNumber } from '../common/base/exact-json.ts'

/** @throws SyntaxError for invalid JSON, or CommandError for a value that cannot be sent exactly */
export function parseExactJson(text: string): unknown {
  const value: unknown = JSON.parse(text)
  if (isTooDeep(value)) throw new CommandError(`the value nests more than ${DEPTH_MAX} levels`)
  const problem = inexactNumber(text)
  if (problem === undefined) return value
  throw new CommandError(`${problem}: write it in double quotes, or as {"$bigint":"<digits>"}`)
}
