/**
 * Reads and atomically replaces small files that hold one line of text, followed by a line with its
 * checksum.
 */
import type { Checksum } from '../codec/bytes/checksum.ts'
import type { Files, OpenFile } from '../ports/files.ts'
import { type Steps, call } from './steps.ts'

const BYTES_MAX = 1_048_576

/** Returns the text line of a file, or undefined if its checksum is missing or wrong. */
export function* readCheckedLine(
  files: Files,
  name: string,
  checksum: Checksum,
): Steps<string | undefined> {
  const file = yield* call<OpenFile>((done) => files.open(name, false, done))
  let bytes: Uint8Array
  try {
    bytes = yield* call<Uint8Array>((done) => file.read(0, BYTES_MAX, done))
  } finally {
    yield* call((done) => file.close(done))
  }
  return parseCheckedLine(bytes, checksum)
}

/**
 * Parses a text line and its checksum line, ignoring trailing spaces. Returns the text, or
 * undefined if the checksum is wrong.
 */
export function parseCheckedLine(bytes: Uint8Array, checksum: Checksum): string | undefined {
  const end = bytes.indexOf(0x0a)
  // Accept CRLF too, because Git or an editor may have changed the line endings.
  const line = bytes.subarray(0, Math.max(bytes[end - 1] === 0x0d ? end - 1 : end, 0))
  const found = new TextDecoder().decode(bytes.subarray(end + 1)).trim()
  return found === hexOf(checksum(line, 0)) ? new TextDecoder().decode(line) : undefined
}

/**
 * Replaces a file atomically, by renaming a temporary file. Afterwards the file and the folder's
 * entries are durable.
 */
export function* replaceCheckedLine(
  files: Files,
  name: string,
  text: string,
  checksum: Checksum,
): Steps<void> {
  const parts = checkedLine(text, checksum)
  const file = yield* call<OpenFile>((done) => files.open(`${name}.new`, true, done))
  try {
    yield* call((done) => file.truncate(0, done))
    yield* call((done) => file.write(0, parts, done))
    yield* call((done) => file.sync(done))
  } finally {
    yield* call((done) => file.close(done))
  }
  yield* call((done) => files.rename(`${name}.new`, name, done))
  yield* call((done) => files.syncFolder(done))
}

/** Encodes a text line and its checksum line. */
export function checkedLine(text: string, checksum: Checksum): readonly Uint8Array[] {
  const line = new TextEncoder().encode(text)
  return [line, new TextEncoder().encode(`\n${hexOf(checksum(line, 0))}\n`)]
}

/** Returns a checksum as eight hexadecimal digits. */
export function hexOf(checksum: number): string {
  return checksum.toString(16).padStart(8, '0')
}
