/** The function `durableLog`. */
import type { Observable } from 'rxjs'
import { type Rule, checkArgument, countFrom, integerFrom } from '../model/check-arguments.ts'
import type { Mailbox } from '../ports/mailbox.ts'
import { type Changes, type Content, type Disk, durableFile } from './durable-file.ts'
import type { FilePlace } from './file-head.ts'
import { JournalFile } from './journal-file.ts'
import { APPEND, DROP_BEFORE, LogEntries, TRUNCATE_AFTER } from './log-entries.ts'
import { jsonOf, valueOf } from './saved-value.ts'
import type { Steps } from './steps.ts'
import type { Call } from '../ports/call.ts'

const AN_INDEX = integerFrom({ min: 0 })
const AN_END = countFrom({ min: 0 })
const ENTRIES: Rule = { expected: 'an array of entries', accepts: Array.isArray }
/** The least space that a compaction must free to be worthwhile. */
const COMPACTION_BYTES_MIN = 65_536

/**
 * A list of entries that survives restarts. Indexes start at 1, and an entry keeps its index.
 *
 * Each change takes effect immediately, and starts a write. Its result emits the new `lastIndex` and
 * completes once the change is durable. Results emit in the order of the calls. `await` gives
 * that index at the same moment, and throws if the write fails. A change throws `CLOSED` if the
 * subscription to `durableLog` has ended.
 */
export interface DurableLog<T> {
  /** The index of the first entry: 1, until `dropBefore` is called. */
  readonly firstIndex: number
  /** The index of the last entry, even if it is not durable yet; `firstIndex - 1` if there is none. */
  readonly lastIndex: number
  /** Returns a copy of an entry, or undefined if the log has none at this index. */
  at(index: number): T | undefined
  /** Returns copies of the entries from `from` to before `to`, as far as the log has them. */
  slice(from: number, to?: number): T[]
  /**
   * Adds entries at the end; after a power failure, the log has all of them or none. An empty array
   * writes nothing, but waits for earlier changes.
   *
   * @param entries each is anything that a durable state can hold, up to 1 MB as JSON
   * @throws ClusterError `INVALID_ARGUMENT` for any other entry, leaving the log unchanged
   */
  append(entries: readonly T[]): Call<number>
  /**
   * Removes the entries after this index.
   *
   * @throws ClusterError `INVALID_ARGUMENT` if `dropBefore` has removed one of them
   */
  truncateAfter(index: number): Call<number>
  /**
   * Removes the entries before this index, such as those that a snapshot covers. If the index is
   * beyond the end, the log becomes empty, and its next entry gets this index.
   */
  dropBefore(index: number): Call<number>
}

/** Options for `durableLog`. */
export interface DurableLogOptions {
  /** Distinguishes several logs in one folder. The file is named `NAME.log`. Default: `protocol`. */
  readonly name?: string | undefined
}

/**
 * Opens a list of entries that survives restarts and power failures, such as the log of Raft. An
 * append takes one sync, however long the log is. All entries are also kept in memory.
 *
 * ```ts
 * durableLog<string>(node, `data/${node.pid}`).pipe(
 *   switchMap((log) => log.append(['started'])),
 * ).subscribe((lastIndex) => console.log(`start number ${lastIndex}`))
 * ```
 *
 * The result emits the log once it has been read, and keeps it open until you unsubscribe or the
 * node closes. It errors as `durableState` does, with which it can share a folder.
 *
 * @param mailbox the node that owns the log
 * @param disk the path of a folder, which is created if it is missing; in a simulation,
 *   `local.disk`
 */
export function durableLog<T>(
  mailbox: Pick<Mailbox, 'pid' | 'closed'>,
  disk: Disk,
  options: DurableLogOptions = {},
): Observable<DurableLog<T>> {
  return durableFile(
    'log',
    [mailbox, disk, options],
    (place, changes) => new OpenLog<T>(place, changes),
  )
}

/** An open durable log, owned by one subscription. */
class OpenLog<T> implements Content<DurableLog<T>> {
  readonly handle: DurableLog<T>
  readonly #file: JournalFile
  readonly #changes: Changes
  readonly #entries = new LogEntries()
  #unwritten: string[] = []
  /**
   * The total length of the lines in the file, excluding checksum lines. It exceeds the length of
   * the live entries only after removals.
   */
  #writtenLength = 0

  constructor(place: FilePlace, changes: Changes) {
    this.#file = new JournalFile(place)
    this.#changes = changes
    const entries = this.#entries
    const slice = (from: number, to = Infinity): T[] => entries.jsonOf(from, to).map(valueOf<T>)
    this.handle = {
      get firstIndex() {
        return entries.firstIndex
      },
      get lastIndex() {
        return entries.lastIndex
      },
      at: (index) => (Number.isInteger(index) ? slice(index, index + 1)[0] : undefined),
      slice: (from, to = Infinity) => {
        checkArgument('slice', 'from', from, AN_INDEX)
        checkArgument('slice', 'to', to, AN_END)
        return slice(from, to)
      },
      append: (values) => {
        checkArgument('append', 'entries', values, ENTRIES)
        const lineOf = (value: T, at: number): string =>
          APPEND + jsonOf('append', `entries[${at}]`, value)
        return this.#change(Array.from(values, lineOf))
      },
      truncateAfter: (index) => {
        checkArgument('truncateAfter', 'index', index, integerFrom({ min: entries.firstIndex - 1 }))
        return this.#change(index < entries.lastIndex ? [TRUNCATE_AFTER + index] : [])
      },
      dropBefore: (index) => {
        checkArgument('dropBefore', 'index', index, AN_INDEX)
        return this.#change(index > entries.firstIndex ? [DROP_BEFORE + index] : [])
      },
    }
  }

  get isChanged(): boolean {
    return this.#unwritten.length > 0
  }

  read(): Steps<void> {
    return this.#file.read((lines) => {
      for (const line of lines) this.#entries.apply(line)
      this.#writtenLength += lengthOf(lines)
    })
  }

  *write(): Steps<void> {
    const lines = this.#unwritten
    this.#unwritten = []
    this.#writtenLength += lengthOf(lines)
    // Compact once over half of the file is obsolete, so that the copy costs no more than writing
    // the removed entries did.
    const { textLength } = this.#entries
    const isWasteful = this.#writtenLength > 2 * textLength + COMPACTION_BYTES_MIN
    const compacted = isWasteful ? this.#entries.toLines() : undefined
    yield* this.#file.append(lines)
    if (compacted === undefined) return
    // Reset the length even if the disk has no room to compact, so that the next attempt waits for
    // further removals.
    this.#writtenLength = textLength
    yield* this.#file.compact(compacted)
  }

  close(hasFailed: boolean): Steps<void> {
    return this.#file.close(hasFailed)
  }

  #change(lines: readonly string[]): Call<number> {
    this.#changes.assertOpen()
    for (const line of lines) {
      this.#entries.apply(line)
      this.#unwritten.push(line)
    }
    return this.#changes.whenDurable(this.#entries.lastIndex)
  }
}

function lengthOf(lines: readonly string[]): number {
  return lines.reduce((sum, line) => sum + line.length + 1, 0)
}
