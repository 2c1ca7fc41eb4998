/**
 * The file of a durable log: two headers (*heads*), followed by append-only lines. Each write ends
 * with a line that holds the CRC-32 of all lines so far, and starts only after the previous write
 * is durable.
 *
 * Each write also records how many bytes were durable before it, in the two heads alternately. That
 * distinguishes a torn last write from the loss of older data. If one head is torn, the other is
 * still intact.
 */
import { crc32 } from 'node:zlib'
import { isCount } from '../base/fields.ts'
import type { FilesError, OpenFile } from '../ports/files.ts'
import { checkedLine, hexOf, parseCheckedLine } from './checked-file.ts'
import { type FilePlace, checkOwner, damagedFile, headOf, parseHead } from './file-head.ts'
import { VALUE_BYTES_MAX } from './saved-value.ts'
import { isShortage } from './shortage.ts'
import { removeIfThere } from './space.ts'
import { type Steps, call, runSteps } from './steps.ts'

/**
 * The size of each file header. It is a whole page, so that a header shares no disk sector with the
 * other header or with lines.
 */
const HEAD_BYTES = 4_096
const LINES_START = 2 * HEAD_BYTES
/** The chunk size for reading and writing lines. The event loop runs between chunks. */
const PIECE_BYTES = 262_144
const CHECKSUM_SIGN = '='
const NEWLINE = 0x0a

/** The offset at which the valid lines of a file end, and their checksum. */
interface End {
  readonly bytes: number
  readonly checksum: number
}

const NO_LINES: End = { bytes: LINES_START, checksum: 0 }

/** An append-only file of lines. No line may start with `=`, or contain a newline. */
export class JournalFile {
  readonly #place: FilePlace
  /** The open file. Undefined until `read` has found it, or the first write has created it. */
  #file: OpenFile | undefined
  #end = NO_LINES
  /**
   * The durable size of the file according to each of its two headers, or 0 if that header is
   * damaged.
   */
  #heads: [number, number] = [0, 0]

  constructor(place: FilePlace) {
    this.#place = place
  }

  /**
   * Opens the file if it exists, and calls `onWrite` with the lines of each complete write.
   *
   * @throws ClusterError `STORAGE_CORRUPT`, `STORAGE_VERSION`, `STORAGE_FOREIGN`
   */
  *read(onWrite: (lines: readonly string[]) => void): Steps<void> {
    const { files, file: name } = this.#place
    const names = yield* call<readonly string[]>((done) => files.list(done))
    if (!names.includes(name)) return
    const file = (this.#file = yield* call<OpenFile>((done) => files.open(name, false, done)))
    const heads = yield* readAt(file, 0, LINES_START)
    this.#heads = [this.#parseHead(heads, 0), this.#parseHead(heads, HEAD_BYTES)]
    const durableBytes = Math.max(...this.#heads)
    if (durableBytes === 0) throw damagedFile(this.#place, 'it has no valid head')
    this.#end = yield* readLines(file, onWrite)
    if (this.#end.bytes < durableBytes) {
      const problem = `only ${this.#end.bytes} of its ${durableBytes} durable bytes are intact`
      throw damagedFile(this.#place, problem)
    }
    // Write the last batch again. After a failed fsync it may exist only in the page cache, marked
    // as clean, so a new fsync would skip it.
    for (let at = durableBytes; at < this.#end.bytes; at += PIECE_BYTES) {
      const piece = yield* readAt(file, at, Math.min(PIECE_BYTES, this.#end.bytes - at))
      yield* call((done) => file.write(at, [piece], done))
    }
    yield* call((done) => file.truncate(this.#end.bytes, done))
    yield* call((done) => file.sync(done))
    if (names.includes(`${name}.new`)) yield* removeIfThere(files, `${name}.new`)
    // Sync the folder, because the previous process may have died between its rename and its sync.
    yield* call((done) => files.syncFolder(done))
    yield* this.#seal(file)
  }

  /** Appends lines with one sync. After a power failure, the file has all of them or none. */
  *append(lines: Iterable<string>): Steps<void> {
    const file = this.#file
    if (file === undefined) return yield* this.#switchTo(yield* this.#writeNew(lines))
    const end = yield* writeLines(file, this.#end, lines)
    yield* this.#writeHead(file)
    yield* call((done) => file.sync(done))
    this.#end = end
  }

  /**
   * Replaces the file with the given equivalent but shorter lines. It does nothing if disk space or
   * file descriptors are lacking.
   */
  *compact(lines: Iterable<string>): Steps<void> {
    let written: readonly [OpenFile, End]
    try {
      written = yield* this.#writeNew(lines)
    } catch (error) {
      if (!isShortage(error as FilesError)) throw error
      return void (yield* removeIfThere(this.#place.files, `${this.#place.file}.new`))
    }
    yield* this.#switchTo(written)
  }

  *close(hasFailed: boolean): Steps<void> {
    const file = this.#file
    if (file === undefined) return
    try {
      if (!hasFailed) yield* this.#seal(file)
    } finally {
      yield* call((done) => file.close(done))
    }
  }

  /**
   * Records in a header that the last write is durable too, so that later damage to it is not
   * mistaken for a torn write.
   */
  *#seal(file: OpenFile): Steps<void> {
    if (Math.max(...this.#heads) === this.#end.bytes) return
    yield* this.#writeHead(file)
    yield* call((done) => file.sync(done))
  }

  *#writeHead(file: OpenFile): Steps<void> {
    const older = this.#heads[0] <= this.#heads[1] ? 0 : 1
    this.#heads[older] = this.#end.bytes
    yield* call((done) => file.write(older * HEAD_BYTES, [this.#headBytes(this.#end)], done))
  }

  *#writeNew(lines: Iterable<string>): Steps<readonly [OpenFile, End]> {
    const { files, file: name } = this.#place
    const file = yield* call<OpenFile>((done) => files.open(`${name}.new`, true, done))
    try {
      yield* call((done) => file.truncate(0, done))
      const end = yield* writeLines(file, NO_LINES, lines)
      yield* call((done) => file.write(0, [this.#headBytes(end), this.#headBytes(end)], done))
      yield* call((done) => file.sync(done))
      return [file, end]
    } catch (error) {
      yield* call((done) => file.close(done))
      throw error
    }
  }

  *#switchTo([file, end]: readonly [OpenFile, End]): Steps<void> {
    const { files, file: name } = this.#place
    const former = this.#file
    this.#file = file
    this.#end = end
    this.#heads = [end.bytes, end.bytes]
    // Close the old file first, because Windows cannot replace an open file.
    if (former !== undefined) yield* call((done) => former.close(done))
    yield* call((done) => files.rename(`${name}.new`, name, done))
    yield* call((done) => files.syncFolder(done))
  }

  #headBytes({ bytes }: End): Uint8Array {
    const head = Buffer.alloc(HEAD_BYTES, ' ')
    head.set(Buffer.concat(checkedLine(headOf(this.#place, 'durableBytes', `${bytes}`), crc32)))
    head[HEAD_BYTES - 1] = NEWLINE
    return head
  }

  #parseHead(heads: Uint8Array, at: number): number {
    const head = parseHead(
      this.#place,
      parseCheckedLine(heads.subarray(at, at + HEAD_BYTES), crc32),
    )
    const durableBytes = head?.['durableBytes']
    if (head === undefined || !isCount(durableBytes) || durableBytes < LINES_START) return 0
    checkOwner(this.#place, head)
    return durableBytes
  }
}

/** Returns the lines of all complete writes in a file's bytes, without checking its headers. */
export function linesIn(bytes: Uint8Array): readonly string[] {
  const writes: (readonly string[])[] = []
  const read: OpenFile['read'] = (at, count, done) =>
    done(undefined, bytes.subarray(at, at + count))
  const ignore = (): void => undefined
  runSteps(
    readLines({ read }, (lines) => writes.push(lines)),
    ignore,
    ignore,
  )
  return writes.flat()
}

function readAt(file: Pick<OpenFile, 'read'>, position: number, bytes: number): Steps<Uint8Array> {
  return call<Uint8Array>((done) => file.read(position, bytes, done))
}

/** Reads the lines of complete writes, and stops at the first torn or damaged one. */
function* readLines(
  file: Pick<OpenFile, 'read'>,
  onWrite: (lines: readonly string[]) => void,
): Steps<End> {
  let end = NO_LINES
  let { bytes: position, checksum } = end
  let lines: string[] = []
  let rest: Buffer = Buffer.alloc(0)
  // Stop if an unfinished line exceeds the largest valid one, which is a value plus its prefix
  // character.
  while (rest.length <= VALUE_BYTES_MAX + 1) {
    const piece = yield* readAt(file, position + rest.length, PIECE_BYTES)
    if (piece.length === 0) break
    const bytes = Buffer.concat([rest, piece])
    let from = 0
    for (let to = 0; (to = bytes.indexOf(NEWLINE, from) + 1) > 0; from = to) {
      const line = bytes.toString('utf8', from, to - 1)
      if (!line.startsWith(CHECKSUM_SIGN)) {
        checksum = crc32(bytes.subarray(from, to), checksum)
        lines.push(line)
        continue
      }
      if (line !== CHECKSUM_SIGN + hexOf(checksum)) return end
      onWrite(lines)
      lines = []
      end = { bytes: position + to, checksum }
    }
    position += from
    rest = bytes.subarray(from)
  }
  return end
}

function* writeLines(file: OpenFile, start: End, lines: Iterable<string>): Steps<End> {
  let { bytes: position, checksum } = start
  let text = ''
  function* flush(isLast: boolean): Steps<void> {
    const parts = text === '' ? [] : [Buffer.from(text)]
    text = ''
    for (const part of parts) checksum = crc32(part, checksum)
    if (isLast) parts.push(Buffer.from(`${CHECKSUM_SIGN}${hexOf(checksum)}\n`))
    yield* call((done) => file.write(position, parts, done))
    for (const part of parts) position += part.length
  }
  for (const line of lines) {
    text += `${line}\n`
    if (text.length >= PIECE_BYTES) yield* flush(false)
  }
  yield* flush(true)
  return { bytes: position, checksum }
}
