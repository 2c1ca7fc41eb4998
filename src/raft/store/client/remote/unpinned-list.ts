/** Lists through an older member, which cannot pin a revision. */
import { EMPTY, type Observable, catchError, expand, last, map, of, switchMap, toArray } from 'rxjs'
import type { ListQuery, StoreAnswer } from '../../state/store-query.ts'
import { type Page, type StoreAccess, compactedError } from '../shared/store-access.ts'
import type { ReplyError } from '../../../../common/model/envelope.ts'
import type { StoreRecord } from '../../state/store-record.ts'
import { hasPrefix } from '../../state/prefix-index.ts'
import { isClusterError } from '../../../../common/model/cluster-error.ts'

const PAGE_ENTRIES = 4_000

/** An older member sizes pages by bytes alone, so this asks for fewer entries if one is too complex. */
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

/** The reply of an older member has no field for the reason: its message begins with it. */
function isTooComplex(error: unknown): boolean {
  if (!isClusterError(error, 'REMOTE_ERROR')) return false
  const { code, message } = error.cause as ReplyError
  return code === 'REPLY_NOT_SENT' && message.startsWith('too-complex:')
}

/**
 * Emits all entries at the revision of the last page, by applying the changes between two pages to
 * the earlier ones.
 *
 * @param ask asks for one page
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
    // A local read has moved to a member that is further behind.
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
