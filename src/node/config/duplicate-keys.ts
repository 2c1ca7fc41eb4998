/** Finds duplicate object keys in JSON text. */
import { describeValue } from '../../common/base/describe-value.ts'
import { positionText } from '../../common/base/text-position.ts'

/** Matches a brace or a JSON string. If the string is a key, the colon after it is captured too. */
const TOKEN = /("[^"\\]*(?:\\.[^"\\]*)*")(\s*:)?|[{}]/g

/**
 * Returns one message for each duplicate key, such as `line 3, column 5: expected each key once,
 * got "peers" again (first seen at line 1, column 3)`.
 *
 * @param text valid JSON
 */
export function duplicateKeys(text: string): readonly string[] {
  const issues: string[] = []
  /**
   * A stack with one map per enclosing object, from each key seen so far to its offset in the text.
   */
  const objects: Map<string, number>[] = []
  for (const { 0: token, 1: literal, 2: colon, index } of text.matchAll(TOKEN)) {
    if (token === '{') objects.push(new Map())
    else if (token === '}') objects.pop()
    else if (literal !== undefined && colon !== undefined) {
      const key = JSON.parse(literal) as string
      const keys = objects.at(-1)
      const firstIndex = keys?.get(key)
      if (firstIndex === undefined) {
        keys?.set(key, index)
        continue
      }
      const first = positionText(text, firstIndex)
      const found = `got ${describeValue(key)} again (first seen at ${first})`
      issues.push(`${positionText(text, index)}: expected each key once, ${found}`)
    }
  }
  return issues
}
