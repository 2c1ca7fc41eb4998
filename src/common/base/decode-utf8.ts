/** Decodes UTF-8 strictly: invalid bytes are reported, never replaced. */

/** The decoded text, or the reason why the bytes are not text. */
export type DecodedText =
  | { readonly text: string; readonly problem?: undefined }
  | { readonly text?: undefined; readonly problem: string }

/** The reason to report for input in another encoding. */
export const NOT_UTF8 = 'this is not UTF-8 text; convert it to UTF-8'
const HAS_ZERO = 'this has a zero byte, so it is not UTF-8 text; if it is UTF-16, convert it'

const decoder = new TextDecoder('utf-8', { fatal: true })

/**
 * Decodes a file or a line, and drops a byte order mark at its start. A zero byte is refused too,
 * because no text has one, and UTF-16 would otherwise pass as UTF-8 with zeros between its letters.
 */
export function decodeUtf8(bytes: Uint8Array): DecodedText {
  try {
    const text = decoder.decode(bytes)
    return text.includes('\0') ? { problem: HAS_ZERO } : { text }
  } catch (error) {
    if ((error as { code?: string }).code !== 'ERR_ENCODING_INVALID_ENCODED_DATA') throw error
    return { problem: NOT_UTF8 }
  }
}
