/** Converts an offset in a text to a line and a column. */

/** The line ends of Windows, Unix and classic Mac OS. */
export const LINE_END = /\r\n|\n|\r/

/** Returns `line 3, column 5` for an offset; both count from 1. */
export function positionText(text: string, offset: number, firstLine = 1): string {
  const lines = text.slice(0, offset).split(LINE_END)
  return `line ${firstLine + lines.length - 1}, column ${(lines.at(-1) ?? '').length + 1}`
}
