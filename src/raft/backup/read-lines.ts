/** Reads lines of strict UTF-8. `node:readline` replaces invalid bytes, and may split at U+2028. */
import { type DecodedText, decodeUtf8 } from '../../common/base/decode-utf8.ts'

const LF = 0x0a
const CR = 0x0d

/** A line without its line ending, or a problem that names the line. Line numbers start at 1. */
export type Line = DecodedText & { readonly number: number }

/**
 * Yields the lines of a stream, which end with LF, CRLF or CR. Reading continues after a line that
 * is invalid or longer than `bytesMax`. An overlong line is reported at once, because its end may be
 * far away.
 */
export async function* readLines(
  input: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  bytesMax: number,
): AsyncGenerator<Line, void> {
  let parts: Uint8Array[] = []
  let size = 0
  let number = 0
  let isAfterCr = false
  /** Whether the rest of a line that was reported as too long is still to come. */
  let isSkipping = false
  const add = (part: Uint8Array): void => {
    if (isSkipping) return
    size += part.length
    if (size > bytesMax) parts = []
    else if (part.length > 0) parts.push(part)
  }
  const take = (): Line => {
    const bytes = parts.length === 1 ? (parts[0] as Uint8Array) : Buffer.concat(parts)
    const isTooLong = size > bytesMax
    parts = []
    size = 0
    number++
    if (isTooLong) {
      const limit = bytesMax.toLocaleString('en-US')
      return { number, problem: `line ${number}: longer than ${limit} bytes` }
    }
    const { text, problem } = decodeUtf8(bytes)
    return text === undefined ? { number, problem: `line ${number}: ${problem}` } : { number, text }
  }
  for await (const chunk of input) {
    let start = 0
    for (let end = lineEnd(chunk, 0); end >= 0; end = lineEnd(chunk, start)) {
      add(chunk.subarray(start, end))
      const completesCrLf = isAfterCr && size === 0 && chunk[end] === LF
      isAfterCr = chunk[end] === CR
      start = end + 1
      if (!completesCrLf && !isSkipping) yield take()
      isSkipping = false
    }
    add(chunk.subarray(start))
    if (size <= bytesMax) continue
    isSkipping = true
    yield take()
  }
  if (size > 0) yield take()
}

function lineEnd(bytes: Uint8Array, start: number): number {
  for (let at = start; at < bytes.length; at++) if (bytes[at] === LF || bytes[at] === CR) return at
  return -1
}
