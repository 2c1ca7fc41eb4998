/** Splits a marble file into lines, however an editor or a web page has stored it. */
import { LINE_END } from '../../common/base/text-position.ts'

/** Returns the lines without a byte order mark, indentation and trailing white space. */
export function marbleLines(text: string): readonly string[] {
  return text
    .replace(/^\uFEFF/, '')
    .split(LINE_END)
    .map((line) => withPlainSpaces(line.trim()))
}

/** Replaces no-break spaces in the syntax. Titles, errors, comments and strings keep theirs. */
export function withPlainSpaces(line: string): string {
  if (line.startsWith('//')) return line
  if (line.startsWith('#'))
    return line.replace(/^#\s(?:(?:in\s\w+\s)?=\s)?/, (head) => head.replace(/\s/g, ' '))
  return line.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\p{Zs}/gu, (found) =>
    found.length === 1 ? ' ' : found,
  )
}
