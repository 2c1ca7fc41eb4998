/** The text by which the checker compares and shows the values of a history. */
import { jsonText } from '../../common/codec/json-message.ts'

/** Returns plain JSON, which honours the `toJSON` of a model's state, unless it holds a bigint. */
export function textOf(value: unknown): string {
  try {
    return JSON.stringify(value) ?? 'undefined'
  } catch {
    return jsonText(value)
  }
}
