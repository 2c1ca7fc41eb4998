/**
 * A restore from a backup, while in progress. Its keys go into a fork of the store's table, which
 * is hidden from readers and mirrors other writes. Committing swaps the tables, so it is atomic at
 * any size.
 */
import type { LeaseId, Revision } from './store-command.ts'
import type { KeyTable } from './key-table.ts'
import { StoreRecord } from './store-record.ts'
import type { StoredValue } from './stored-value.ts'

/** A restore in progress, as saved in a snapshot. */
export interface SavedRestore {
  /** The restore is dropped when this lease ends. */
  readonly lease: LeaseId
  /** The revision of the first restored key. */
  readonly first: Revision
  readonly records: readonly StoreRecord[]
}

/** The keys that a restore has staged so far. */
export class StagedRestore implements SavedRestore {
  readonly lease: LeaseId
  readonly first: Revision
  readonly records: StoreRecord[] = []
  readonly table: KeyTable

  constructor(lease: LeaseId, first: Revision, live: KeyTable) {
    this.lease = lease
    this.first = first
    this.table = live.fork()
  }

  put(key: string, value: StoredValue): void {
    const revision = this.first + this.records.length
    const created = this.table.get(key)?.created ?? revision
    this.add(new StoreRecord(key, revision, this.first, value, created, key.length + value.length))
  }

  add(record: StoreRecord): void {
    this.records.push(record)
    this.table.set(record)
  }

  has(key: string): boolean {
    const entry = this.table.get(key)
    return entry !== undefined && this.records[entry.revision - this.first] === entry
  }

  /**
   * Mirrors a change of the live table, unless the key has already been restored from the backup.
   */
  follow(change: StoreRecord): void {
    if (this.has(change.key)) return
    if (change.value === undefined) this.table.delete(change.key)
    else this.table.set(change)
  }

  /** Returns a copy of this restore whose revisions start at `first`. */
  renumbered(first: Revision, live: KeyTable): StagedRestore {
    const next = new StagedRestore(this.lease, first, live)
    for (const { key, value } of this.records) next.put(key, value as StoredValue)
    return next
  }

  save(): SavedRestore {
    return { lease: this.lease, first: this.first, records: this.records.slice() }
  }
}
