/** Decodes UTF-8 strictly: invalid bytes are reported, never replaced. */
import { positionText } from './text-position.ts'

/** The decoded text, or the reason why the bytes are not valid UTF-8. */
export type DecodedText =
  | { readonly text: string; readonly problem?: undefined }
  | { readonly text?: undefined; readonly problem: string }

const REPLACEMENT = '\uFFFD'
const REPLACEMENT_BYTES = [0xef, 0xbf, 0xbd]
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
const encoder = new TextEncoder()

/**
 * Decodes a file, or the part of a file that starts at `firstLine`. A byte order mark at the start
 * of line 1 is dropped. An error text begins with the position: `line 2, column 7: byte 0xE9 is not
 * valid UTF-8…`.
 */
export function decodeUtf8(bytes: Uint8Array, firstLine = 1): DecodedText {
  if (firstLine === 1 && isUtf16(bytes)) {
    return { problem: 'line 1, column 1: this is UTF-16, not UTF-8 text; convert it to UTF-8' }
  }
  const decoded = decoder.decode(bytes)
  const hasMark = firstLine === 1 && decoded.startsWith('\uFEFF')
  const text = hasMark ? decoded.slice(1) : decoded
  let offset = hasMark ? 3 : 0
  let previous = 0
  for (let at = text.indexOf(REPLACEMENT); at >= 0; at = text.indexOf(REPLACEMENT, at + 1)) {
    offset += encoder.encode(text.slice(previous, at)).length
    previous = at
    // Skip a U+FFFD that was really in the input, and was not inserted for an invalid byte.
    if (REPLACEMENT_BYTES.every((byte, index) => bytes[offset + index] === byte)) continue
    const found = `byte 0x${bytes[offset]?.toString(16).toUpperCase()} is not valid UTF-8`
    return { problem: `${positionText(text, at, firstLine)}: ${found}; convert the text to UTF-8` }
  }
  return { text }
}

/**
 * Returns whether the bytes start with a UTF-16 byte order mark, which Windows PowerShell writes
 * when output is redirected with `>`.
 */
export function isUtf16([first, second]: Uint8Array): boolean {
  return (first === 0xff && second === 0xfe) || (first === 0xfe && second === 0xff)
}
