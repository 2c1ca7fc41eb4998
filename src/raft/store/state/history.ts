/**
 * The latest changes of a store. A watcher is a position in them.
 *
 *     dropped │ retained for this replica's readers │ replicated: in snapshots and the digest
 */
import { CompactedKeys } from './compacted-keys.ts'
import type { Revision } from './store-command.ts'
import { INTERNAL, StoreRecord } from './store-record.ts'

/** The replicated part has at least this many changes, unless they are large. */
const CHANGES_MAX = 10_000
/** Above this, the replicated part is cut to half of it. */
const BYTES_MAX = 64 * 1024 * 1024
/** Changes are compacted in batches of this size. */
const COMPACT = 1_000
const RETAINED_BYTES_MAX = 128 * 1024 * 1024
/** Roughly the memory of a record, beyond its key and value. */
const RECORD_BYTES = 100

/** A record with this key stands for skipped revisions, up to its `created`. No watch matches it. */
export const GAP_KEY = `${INTERNAL}gap`

/**
 * A change whose value a lean snapshot has left out. It counts and hashes as the change did, so the
 * replica still agrees with the others, but no watch can get it.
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

/** Changes in the order of their revisions. Only the retained part may have gaps. */
export class History {
  /** Σ hashes of the replicated part. */
  hash = 0
  compacted: CompactedKeys | undefined
  /** Returns the oldest revision that a reader of this replica needs. */
  neededFrom: () => Revision = () => Infinity
  #changes: StoreRecord[] = []
  /** The position where the replicated part starts. */
  #start = 0
  #bytes = 0
  #retainedBytes = 0

  add(change: StoreRecord): void {
    const count = this.#changes.push(change) - this.#start
    this.#bytes += change.bytes
    this.hash = (this.hash + change.hash) | 0
    if (count >= CHANGES_MAX + COMPACT || this.#bytes > BYTES_MAX) this.#compact()
  }

  /** Returns the replicated part. Later changes do not affect the result. */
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
   * Skips from the revision `next` to `first`, and adds the changes from there on. The replicated
   * part starts anew behind them, so only present readers get across.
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

  /** Returns where a watcher of some prefixes continues; undefined if it may have missed changes. */
  resume(prefixes: readonly string[], first: Revision): Revision | undefined {
    if (this.at(first) !== undefined) return first
    const isQuiet = prefixes.every((prefix) => this.compacted?.isQuiet(prefix, first))
    return isQuiet ? this.#changes[this.#start]?.revision : undefined
  }

  /** Drops the retained changes that no reader needs, and those beyond the limit. */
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
    // The latest change stays: it says where the history begins.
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
