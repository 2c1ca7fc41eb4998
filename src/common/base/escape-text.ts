/** Makes users' text safe to show in a terminal or an SVG picture. */

/**
 * Matches control characters, line separators, invisible formatting characters, and characters that
 * XML forbids. Joiners and tag characters are exempt, because emoji and several scripts need them.
 */
const UNPRINTABLE =
  /(?!\p{Join_Control}|\p{Emoji_Component})[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}\uFFFE\uFFFF]/gu

/** Matches an ANSI colour sequence, as assertion libraries use in their diffs. */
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
 * Escapes the message of a user's error or assertion, and removes its ANSI colours. Line breaks and
 * tabs are kept, so that a test can still match the message.
 */
export function escapeMessage(text: string): string {
  return text.replace(COLOUR, '').replace(/[^\t\r\n]+|\r(?!\n)/g, escapeText)
}

/**
 * Escapes a multi-line warning, such as a stack trace, and removes its ANSI colours. Lines after
 * the first are indented, so that they cannot be mistaken for the start of another message.
 */
export function escapeIndented(text: string): string {
  const escaped = escapeLines(text.replace(COLOUR, ''))
  // Indent either all continuation lines or none, so that a diff stays aligned.
  return /\n[^ \n]/.test(escaped) ? escaped.replace(/\n(?=.)/g, '\n  ') : escaped
}

/**
 * Formats a value as one line of JSON. It also escapes U+0085 and U+2028, which some tools treat as
 * line breaks.
 */
export function jsonLine(value: unknown): string {
  return escapeText(JSON.stringify(value))
}

function escapeUnit(unit: string): string {
  return unit < ' ' ? JSON.stringify(unit).slice(1, -1) : unicodeEscape(unit)
}

/** Writes a UTF-16 code unit as an escape sequence, such as `\u0020`. */
export function unicodeEscape(unit: string): string {
  return `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`
}
