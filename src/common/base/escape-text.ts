/** Makes users' text safe to show in a terminal or an SVG picture. */

/**
 * Controls, line separators, invisible formatting, and what XML forbids. Joiners and tags are
 * exempt, because emoji and several scripts are spelled with them.
 */
const UNPRINTABLE =
  /(?!\p{Join_Control}|\p{Emoji_Component})[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}\uFFFE\uFFFF]/gu

/** A terminal's sequence for a colour, with which assertion libraries mark their diffs. */
// oxlint-disable-next-line no-control-regex
const COLOUR = /\u001b\[[\d;]*m/g

/**
 * Escapes the characters that could move the cursor, start a line or reorder text. The escapes are
 * JSON's, so a line of JSON keeps its value, and escaping twice changes nothing.
 */
export function escapeText(text: string): string {
  return text.replace(UNPRINTABLE, (character) => character.split('').map(escapeUnit).join(''))
}

/** Escapes a text of several lines, keeping its line feeds. */
export function escapeLines(text: string): string {
  return text.split('\n').map(escapeText).join('\n')
}

/**
 * Escapes the message of a user's error or check, and removes its colours. It keeps its lines and
 * tabs, so that a test can still find it.
 */
export function escapeMessage(text: string): string {
  return text.replace(COLOUR, '').replace(/[^\t\r\n]+|\r(?!\n)/g, escapeText)
}

/**
 * Escapes a warning, which may rightly have several lines, such as a stack. Its later lines are
 * indented, so that none can pass for the start of another message. Colours are removed.
 */
export function escapeIndented(text: string): string {
  const escaped = escapeLines(text.replace(COLOUR, ''))
  // All lines move alike, so that a diff keeps its columns.
  return /\n[^ \n]/.test(escaped) ? escaped.replace(/\n(?=.)/g, '\n  ') : escaped
}

/** Formats JSON that is one line for every reader: some also split at U+0085 and U+2028. */
export function jsonLine(value: unknown): string {
  return escapeText(JSON.stringify(value))
}

function escapeUnit(unit: string): string {
  return unit < ' ' ? JSON.stringify(unit).slice(1, -1) : unicodeEscape(unit)
}

/** Writes a UTF-16 unit by its number: `\u0020`. */
export function unicodeEscape(unit: string): string {
  return `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`
}
