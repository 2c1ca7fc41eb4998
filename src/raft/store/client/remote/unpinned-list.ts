/** Lists keys through a member of an older release, which cannot hold one revision across pages. */
import { EMPTY, type Observable, catchError, expand, last, map, of, switchMap, toArray } from 'rxjs'
import type { ListQuery, StoreAnswer } from '../../state/store-query.ts'
import { type Page, type StoreAccess, compactedError } from '../shared/store-access.ts'
import type { ReplyError } from '../../../../common/model/envelope.ts'
import type { StoreRecord } from '../../state/store-record.ts'
import { hasPrefix } from '../../state/prefix-index.ts'
import { isClusterError } from '../../../../common/model/cluster-error.ts'

const PAGE_ENTRIES = 4_000

/**
 * Wraps `ask` to request fewer entries after a page has exceeded `maxMessageValues`. Members of
 * older releases limit pages only by bytes.
 */
export function withSmallerPages(
  ask: (query: ListQuery) => Observable<Page>,
): (query: ListQuery) => Observable<Page> {
  let entriesMax = Infinity
  const askFewer = (query: ListQuery): Observable<Page> => {
    const limit = Math.min(query.limit, entriesMax)
    return ask({ ...query, limit }).pipe(
      map((page) => {
        if (limit === query.limit) return page
        const { records, revision, rest } = page
        return {
          records,
          revision,
          rest: records.length < limit ? rest : `${records.at(-1)?.key}\0`,
        }
      }),
      catchError((error: unknown) => {
        if (!isTooComplex(error) || limit <= 1) throw error
        entriesMax = Math.min(PAGE_ENTRIES, Math.floor(limit / 2))
        return askFewer(query)
      }),
    )
  }
  return askFewer
}

/** Checks the start of the message, because an older member's reply has no field for the reason. */
function isTooComplex(error: unknown): boolean {
  if (!isClusterError(error, 'REMOTE_ERROR')) return false
  const { code, message } = error.cause as ReplyError
  return code === 'REPLY_NOT_SENT' && message.startsWith('too-complex:')
}

/**
 * Emits all entries as of the last page's revision. Changes made between two pages are applied to
 * the entries already read.
 * @param ask requests one page
 */
export function unpinnedList(
  query: ListQuery,
  firstPage: StoreAnswer,
  ask: (query: ListQuery) => Observable<StoreAnswer>,
  access: Pick<StoreAccess, 'changes'>,
): Observable<StoreAnswer> {
  const { prefix, first, limit } = query
  const entries = new Map(firstPage.records.map((record) => [record.key, record]))
  const addPage = (before: StoreAnswer, page: StoreAnswer): Observable<StoreAnswer> => {
    // Restart if a local read has switched to a member that is further behind.
    if (page.revision < before.revision) throw compactedError(before.revision)
    const isMissed = ({ key, revision }: StoreRecord): boolean =>
      hasPrefix(key, prefix) &&
      key >= first &&
      key < (before.rest ?? '') &&
      revision <= page.revision
    return of({ records: [], next: before.revision + 1 }).pipe(
      expand(({ next }) => (next > page.revision ? EMPTY : access.changes([prefix], next, false))),
      toArray(),
      map((batches) => {
        const missed = batches.flatMap(({ records }) => records.filter(isMissed))
        for (const record of [...missed, ...page.records]) {
          if (record.value === undefined) entries.delete(record.key)
          else entries.set(record.key, record)
        }
        return page
      }),
    )
  }
  return of(firstPage).pipe(
    expand((before) => {
      if (before.rest === undefined || entries.size >= limit) return EMPTY
      return ask({ ...query, first: before.rest }).pipe(switchMap((page) => addPage(before, page)))
    }),
    last(),
    map(({ revision }) => {
      const sorted = [...entries.values()].sort((a, b) => (a.key < b.key ? -1 : 1))
      return { records: sorted.slice(0, limit), revision }
    }),
  )
}
