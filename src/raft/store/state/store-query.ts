/** Reads entries and changes in pieces of a bounded size. */
import { INTERNAL, type StoreRecord } from './store-record.ts'
import { ForgottenChange, GAP_KEY, type History } from './history.ts'
import type { Revision } from './store-command.ts'
import type { SortedEntries } from './entry-list.ts'
import { hasPrefix } from './prefix-index.ts'

/** Asks for the entries with a prefix. */
export interface ListQuery {
  readonly type: 'list'
  readonly prefix: string
  /** The answer has no key before this one. */
  readonly first: string
  readonly limit: number
  /** A watch continues after the answer, so the replica retains the changes since. */
  readonly follow?: boolean | undefined
  /** Continues a listing at this pinned revision. */
  readonly pin?: Revision | undefined
}

/** A question about entries. */
export type StoreQuery = { readonly type: 'get'; readonly key: string } | ListQuery

/** The entries that a query finds. */
export interface StoreAnswer {
  readonly records: readonly StoreRecord[]
  readonly revision: Revision
  /** The first key that did not fit. */
  readonly rest?: string | undefined
}

/** Changes of some keys. */
export interface ChangeBatch {
  readonly records: readonly StoreRecord[]
  /** The revision to ask for next. */
  readonly next: Revision
  /** The batch ends inside a command. */
  readonly isPartial?: boolean | undefined
}

/** Counts a record towards an answer's size, and returns whether it still fits. */
export type Fits = (record: StoreRecord) => boolean

/** Reads one page of a listing. */
export function readPage(
  entries: SortedEntries<StoreRecord>,
  revision: Revision,
  { prefix, first, limit }: ListQuery,
  fits: Fits,
): StoreAnswer {
  const records: StoreRecord[] = []
  // The store's own keys sort before all others.
  const start = prefix === '' ? String.fromCharCode(INTERNAL.charCodeAt(0) + 1) : prefix
  for (const record of entries.from(first > start ? first : start)) {
    if (records.length >= limit || !record.key.startsWith(prefix)) break
    if (!fits(record)) return { records, revision, rest: record.key }
    records.push(record)
  }
  return { records, revision }
}

/**
 * Reads the changes of some prefixes from a revision on; undefined if some are compacted. The batch
 * ends inside a command only if that command alone does not fit.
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
