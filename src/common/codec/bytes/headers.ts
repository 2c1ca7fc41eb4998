/**
 * Encodes and decodes envelope headers, the key-value strings used by tracing, topics and streams.
 */
import type { EnvelopeHeaders } from '../../model/envelope.ts'
import { defineOwn } from '../../base/define-own.ts'
import { FrameReader, MalformedFrame } from './frame-bytes.ts'

/** The most headers that one envelope may have. */
export const HEADERS_MAX = 32
/**
 * The maximum encoded size of an envelope's headers. Each key and each value counts with its
 * two-byte length prefix.
 */
export const HEADER_BYTES_MAX = 8 * 1024

/** An error message that says why headers cannot be sent. */
export type HeadersProblem = string

/** Returns why headers cannot be sent; undefined if they can. */
export function problemOfHeaders(value: unknown): HeadersProblem | undefined {
  const measured = value === undefined ? undefined : measure(value)
  return typeof measured === 'string' ? measured : undefined
}

/**
 * Encodes headers as their total size (u16), followed by each key and value as a length-prefixed
 * string.
 *
 * @returns the bytes, undefined if there are no headers, or an error message
 */
export function encodeHeaders(value: unknown): Uint8Array | HeadersProblem | undefined {
  if (value === undefined) return undefined
  const measured = measure(value)
  if (typeof measured === 'string') return measured
  const { texts, bytes } = measured
  if (texts.length === 0) return undefined
  const memory = Buffer.alloc(2 + bytes)
  let at = memory.writeUInt16BE(bytes)
  for (const text of texts) {
    // This replaces a lone surrogate in a value with U+FFFD.
    const length = memory.write(text, at + 2)
    at = memory.writeUInt16BE(length, at) + length
  }
  return new Uint8Array(memory.buffer, memory.byteOffset, memory.length)
}

/**
 * Validates headers. Returns their keys and values in alternation, with the encoded size, or else
 * an error message.
 */
function measure(value: unknown): { texts: string[]; bytes: number } | HeadersProblem {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    return 'headers: expected an object with string values'
  }
  const texts: string[] = []
  let bytes = 0
  for (const [key, text] of Object.entries(value)) {
    if (text === undefined) continue
    if (typeof text !== 'string') return `headers.${key}: expected a string, got ${typeof text}`
    if (key === '__proto__') return 'headers.__proto__: this key is not allowed'
    if (!key.isWellFormed()) return `headers.${key}: contains a lone surrogate`
    bytes += 4 + Buffer.byteLength(key) + Buffer.byteLength(text)
    texts.push(key, text)
  }
  if (texts.length > 2 * HEADERS_MAX)
    return `headers: expected at most ${HEADERS_MAX} headers, got ${texts.length / 2}`
  if (bytes > HEADER_BYTES_MAX)
    return `headers: expected at most ${HEADER_BYTES_MAX} bytes in total, got ${bytes}`
  return { texts, bytes }
}

/**
 * Decodes headers from `start` to `end`.
 *
 * @throws MalformedFrame
 */
export function decodeHeaders(bytes: Uint8Array, start: number, end: number): EnvelopeHeaders {
  if (end - start > HEADER_BYTES_MAX)
    throw new MalformedFrame(`the headers are too large (${end - start} bytes)`)
  const headers: Record<string, string> = {}
  const reader = new FrameReader(bytes.subarray(start, end))
  for (let count = 1; reader.remaining > 0; count++) {
    if (count > HEADERS_MAX) throw new MalformedFrame(`more than ${HEADERS_MAX} headers`)
    const key = reader.text()
    // Reject `__proto__`, because assigning it would change the object's prototype.
    if (key === '__proto__') throw new MalformedFrame('a header has the key __proto__')
    const text = reader.text()
    // Use `defineOwn` for an inherited name such as `toString`. A duplicate key takes this branch
    // too.
    if (key in headers) defineOwn(headers, key, text)
    else headers[key] = text
  }
  return headers
}
