/** Adds the line and column to `JSON.parse` errors. */
import { messageOf } from '../../common/base/thrown-text.ts'
import { positionText } from '../../common/base/text-position.ts'
import { escapeText } from '../../common/base/escape-text.ts'

/**
 * Formats a `JSON.parse` error as `line 3, column 5: Unexpected token ']'`.
 *
 * The wording comes from V8, and differs between versions. If no position can be found, returns
 * just the error's message.
 *
 * @param text the text that was parsed
 */
export function describeJsonError(text: string, error: unknown): string {
  const message = escapeText(messageOf(error))
  const position = errorPosition(text, error)
  if (position === undefined) return message
  // Strip V8's own position and text excerpt, since the line and column replace them.
  const reason = message.replace(/ in JSON at position .*|, (?:\.{3})?".* is not valid JSON$/, '')
  const hint = /\p{Zs}/u.test(text.charAt(position).replace(' ', ''))
    ? ' (a no-break or other special space)'
    : ''
  return `${positionText(text, position)}: ${reason}${hint}`
}

/**
 * Returns the offset of a syntax error. V8 reports none for an unexpected token, so a binary search
 * finds the longest prefix that is valid JSON or merely incomplete.
 */
function errorPosition(text: string, error: unknown): number | undefined {
  const reported = reportedPosition(text, error)
  if (reported !== undefined) return reported
  if (!failsAtEnd('')) return undefined
  let valid = 0
  let invalid = text.length
  while (invalid - valid > 1) {
    const middle = Math.floor((valid + invalid) / 2)
    if (failsAtEnd(text.slice(0, middle))) valid = middle
    else invalid = middle
  }
  return valid
}

function failsAtEnd(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch (error) {
    return reportedPosition(text, error) === text.length
  }
}

function reportedPosition(text: string, error: unknown): number | undefined {
  const message = messageOf(error)
  if (message.startsWith('Unexpected end of JSON')) return text.length
  const [, position] = / in JSON at position (\d+)/.exec(message) ?? []
  return position === undefined ? undefined : Number(position)
}
