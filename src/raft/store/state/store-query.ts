/** Reads entries and changes in pages of bounded size. */
import { INTERNAL, type StoreRecord } from './store-record.ts'
import { ForgottenChange, GAP_KEY, type History } from './history.ts'
import type { Revision } from './store-command.ts'
import type { SortedEntries } from './entry-list.ts'
import { hasPrefix } from './prefix-index.ts'

/** A query for the entries whose keys have a prefix. */
export interface ListQuery {
  readonly type: 'list'
  readonly prefix: string
  /** The key at which the listing starts, inclusive. */
  readonly first: string
  readonly limit: number
  /**
   * Whether a watch follows this listing. The replica then retains the changes after its revision.
   */
  readonly follow?: boolean | undefined
  /** The revision at which to continue a listing. The replica pinned it for the first page. */
  readonly pin?: Revision | undefined
}

/** A read of one key, or of a range of keys. */
export type StoreQuery = { readonly type: 'get'; readonly key: string } | ListQuery

/** The result of a query. */
export interface StoreAnswer {
  readonly records: readonly StoreRecord[]
  readonly revision: Revision
  /** The first key that did not fit. */
  readonly rest?: string | undefined
}

/** A batch of changes to the keys under some prefixes. */
export interface ChangeBatch {
  readonly records: readonly StoreRecord[]
  /** The revision to ask for next. */
  readonly next: Revision
  /** Whether the batch may end in the middle of one command's changes. */
  readonly isPartial?: boolean | undefined
}

/** Adds a record to the size of a reply, and returns whether the record fits. */
export type Fits = (record: StoreRecord) => boolean

/** Reads one page of a listing. */
export function readPage(
  entries: SortedEntries<StoreRecord>,
  revision: Revision,
  { prefix, first, limit }: ListQuery,
  fits: Fits,
): StoreAnswer {
  const records: StoreRecord[] = []
  // For the empty prefix, skip the store's internal keys, which sort before all others.
  const start = prefix === '' ? String.fromCharCode(INTERNAL.charCodeAt(0) + 1) : prefix
  for (const record of entries.from(first > start ? first : start)) {
    if (records.length >= limit || !record.key.startsWith(prefix)) break
    if (!fits(record)) return { records, revision, rest: record.key }
    records.push(record)
  }
  return { records, revision }
}

/**
 * Reads the changes under `prefixes` from revision `first` on. Returns undefined if some may be
 * missing from the history. A command's changes are split across batches only if they alone exceed
 * a batch, or if their `begin` is unknown.
 */
export function readChanges(
  { history, revision }: { readonly history: History; readonly revision: Revision },
  prefixes: readonly string[],
  first: Revision,
  fits: Fits,
): ChangeBatch | undefined {
  let next = first > revision ? first : history.resume(prefixes, first)
  if (next === undefined) return undefined
  const records: StoreRecord[] = []
  for (; next <= revision; next++) {
    const record = history.at(next) as StoreRecord
    if (record.key === GAP_KEY) next = record.created - 1
    if (!prefixes.some((prefix) => hasPrefix(record.key, prefix))) continue
    if (record instanceof ForgottenChange) return undefined
    if (fits(record)) {
      records.push(record)
      continue
    }
    const whole = records.filter(({ begin }) => begin !== record.begin)
    if (whole.length === 0) return { records, next, isPartial: true }
    return { records: whole, next: (records[whole.length] ?? record).revision }
  }
  return { records, next }
}
