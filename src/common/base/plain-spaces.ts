/** Normalizes the spaces that editors and web pages put into a line of text. */

/** Replaces no-break and other special spaces with plain ones, except in JSON strings. */
export function withPlainSpaces(text: string): string {
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\p{Zs}/gu, (found) =>
    found.length === 1 ? ' ' : found,
  )
}
