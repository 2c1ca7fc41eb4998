/**
 * The recent changes of a store. Each watcher is a position in this sequence. From oldest to
 * newest, a change is:
 *
 * - dropped;
 * - retained: kept only on this replica, because one of its readers still needs the change;
 * - replicated: kept on all replicas, and included in snapshots and in the state's hash.
 */
import { CompactedKeys } from './compacted-keys.ts'
import type { Revision } from './store-command.ts'
import { INTERNAL, StoreRecord } from './store-record.ts'

/** Compaction keeps this number of changes in the replicated part, unless `BYTES_MAX` applies. */
const CHANGES_MAX = 10_000
/** Size limit of the replicated part. Compaction cuts the part to at most half of this size. */
const BYTES_MAX = 64 * 1024 * 1024
/** Changes are compacted in batches of this size. */
const COMPACT = 1_000
const RETAINED_BYTES_MAX = 128 * 1024 * 1024
/** Approximate memory overhead of a record, excluding its key and value. */
const RECORD_BYTES = 100

/**
 * The key of a placeholder record for skipped revisions. The record's `created` is the first
 * revision after the gap. No watch matches this key.
 */
export const GAP_KEY = `${INTERNAL}gap`

/**
 * A change whose value was omitted from a lean snapshot to save disk space. It keeps the original
 * size and hash, so the replica's state still matches the others, but it cannot be sent to a watch.
 */
export class ForgottenChange extends StoreRecord {
  readonly #hash: number

  constructor(key: string, revision: Revision, bytes: number, hash: number) {
    super(key, revision, 0, undefined, 0, bytes)
    this.#hash = hash
  }

  override get hash(): number {
    return this.#hash
  }
}

/**
 * Changes in revision order. Gaps can occur only in the older part that is retained for this
 * replica's readers.
 */
export class History {
  /** The sum of the hashes of the replicated changes. */
  hash = 0
  compacted: CompactedKeys | undefined
  /** Returns the oldest revision that a reader of this replica still needs. */
  neededFrom: () => Revision = () => Infinity
  #changes: StoreRecord[] = []
  /**
   * The index in `#changes` of the first replicated change. Earlier changes are only kept locally.
   */
  #start = 0
  #bytes = 0
  #retainedBytes = 0

  add(change: StoreRecord): void {
    const count = this.#changes.push(change) - this.#start
    this.#bytes += change.bytes
    this.hash = (this.hash + change.hash) | 0
    if (count >= CHANGES_MAX + COMPACT || this.#bytes > BYTES_MAX) this.#compact()
  }

  /** Returns a copy of the list of replicated changes, for a snapshot. */
  save(): readonly StoreRecord[] {
    return this.#changes.slice(this.#start)
  }

  at(revision: Revision): StoreRecord | undefined {
    const changes = this.#changes
    const guess = changes[changes.length - 1 - ((changes.at(-1)?.revision ?? 0) - revision)]
    if (guess?.revision === revision) return guess
    let [low, high] = [0, this.#start]
    while (low < high) {
      const middle = (low + high) >> 1
      if ((changes[middle] as StoreRecord).revision < revision) low = middle + 1
      else high = middle
    }
    return changes[low]?.revision === revision ? changes[low] : undefined
  }

  /**
   * Skips from revision `next` to `first`, and appends `changes`, which start at `first`. The
   * replicated part restarts empty after them, so the jump stays readable only while this replica
   * retains it for its readers.
   */
  jump(next: Revision, first: Revision, changes: readonly StoreRecord[]): void {
    const gap = first > next ? [new StoreRecord(GAP_KEY, next, next, undefined, first)] : []
    this.#changes = this.#changes.concat(gap, changes)
    for (; this.#start < this.#changes.length; this.#start++) {
      this.#retainedBytes += (this.#changes[this.#start] as StoreRecord).bytes + RECORD_BYTES
    }
    this.#bytes = 0
    this.hash = 0
    this.compacted = undefined
    this.release()
  }

  /**
   * Returns the revision at which a watcher of `prefixes` can resume, given that it wants `first`
   * next. Returns undefined if the watcher may have missed compacted changes.
   */
  resume(prefixes: readonly string[], first: Revision): Revision | undefined {
    if (this.at(first) !== undefined) return first
    const isQuiet = prefixes.every((prefix) => this.compacted?.isQuiet(prefix, first))
    return isQuiet ? this.#changes[this.#start]?.revision : undefined
  }

  /** Drops the locally retained changes that no reader needs, or that exceed the size limit. */
  release(): void {
    if (this.#start === 0) return
    const needed = this.neededFrom()
    let count = 0
    for (; count < this.#start; count++) {
      const { revision, bytes } = this.#changes[count] as StoreRecord
      if (revision >= needed && this.#retainedBytes <= RETAINED_BYTES_MAX) break
      this.#retainedBytes -= bytes + RECORD_BYTES
    }
    if (count > 0) this.#changes.splice(0, count)
    this.#start -= count
  }

  #compact(): void {
    // Always keep the latest change, because its revision marks where the history begins.
    for (let count = this.#changes.length - this.#start; count > 1; count--) {
      if (count <= CHANGES_MAX && this.#bytes <= BYTES_MAX / 2) break
      const { key, revision, bytes, hash } = this.#changes[this.#start++] as StoreRecord
      this.compacted ??= new CompactedKeys({ since: revision, slots: [] })
      this.compacted.add(key, revision)
      this.#bytes -= bytes
      this.#retainedBytes += bytes + RECORD_BYTES
      this.hash = (this.hash - hash) | 0
    }
    this.release()
  }
}
