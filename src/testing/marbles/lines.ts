/**
 * Splits a marble file into lines, and normalizes white space that editors or web pages may add.
 */
import { LINE_END } from '../../common/base/line-end.ts'
import { withPlainSpaces } from '../../common/base/plain-spaces.ts'

/** Caches the last file that was split, because each of its tests asks for the lines again. */
let latest: { readonly text: string; readonly lines: readonly string[] } | undefined

/** Returns the lines without a byte order mark, indentation and trailing white space. */
export function marbleLines(text: string): readonly string[] {
  const lines =
    latest?.text === text
      ? latest.lines
      : text
          .replace(/^\uFEFF/, '')
          .split(LINE_END)
          .map((line) => normalizedLine(line.trim()))
  latest = { text, lines }
  return lines
}

/** Replaces no-break spaces with plain spaces, except in titles, errors, comments and strings. */
export function normalizedLine(line: string): string {
  if (line.startsWith('//')) return line
  if (line.startsWith('#'))
    return line.replace(/^#\s(?:(?:in\s\w+\s)?=\s)?/, (head) => head.replace(/\s/g, ' '))
  return withPlainSpaces(line)
}
