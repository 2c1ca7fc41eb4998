/** Lists what does not fit into one answer. */
import type { StoreAnswer, StoreQuery } from '../state/store-query.ts'
import type { Revision, StoreChange, StoreEntry } from '../state/store-command.ts'
import {
  type Observable,
  defer,
  map,
  of,
  retry,
  switchMap,
  takeWhile,
  throwError,
  toArray,
} from 'rxjs'
import type { StoreAccess } from './store-access.ts'
import { isClusterError } from '../../model/cluster-error.ts'

type ListQuery = Extract<StoreQuery, { readonly type: 'list' }>

/**
 * Emits the entries of a store at one revision. A large store is asked for in pages, each of which
 * is of a later revision. So the changes between two pages are applied to the earlier ones.
 *
 * @param ask asks for one page
 */
export function listPages(
  query: ListQuery,
  ask: (query: ListQuery) => Observable<StoreAnswer>,
  access: Pick<StoreAccess, 'changes'>,
): Observable<StoreAnswer> {
  const { prefix, limit } = query
  const changesBetween = (first: Revision, last: Revision): Observable<readonly StoreChange[]> =>
    access.changes(prefix, first, last).pipe(
      takeWhile(({ next }) => next <= last, true),
      toArray(),
      map((batches) => batches.flatMap((batch) => batch.changes)),
    )
  const addPage = (before: StoreAnswer, page: StoreAnswer): Observable<StoreAnswer> => {
    const { revision } = page
    const missed =
      revision === before.revision ? of([]) : changesBetween(before.revision + 1, revision)
    return missed.pipe(
      map((between) => {
        const { first } = query
        const { rest = '' } = before
        const known = between.filter((one) => {
          return one.key >= first && one.key < rest && one.revision <= revision
        })
        return { ...page, entries: [...applyChanges(before.entries, known), ...page.entries] }
      }),
    )
  }
  const goOn = (answer: StoreAnswer): Observable<StoreAnswer> => {
    const { entries, revision, rest } = answer
    if (rest === undefined || entries.length >= limit) {
      return of({ entries: entries.slice(0, limit), revision })
    }
    const next = ask({ ...query, first: rest, limit: limit - entries.length })
    return next.pipe(
      switchMap((page) => addPage(answer, page)),
      switchMap(goOn),
    )
  }
  const begin = defer(() => ask(query).pipe(switchMap(goOn)))
  // The store has changed too much meanwhile.
  const delay = (error: unknown): Observable<unknown> =>
    isClusterError(error, 'REVISION_COMPACTED') ? of(0) : throwError(() => error)
  return begin.pipe(retry({ delay }))
}

/** Returns entries, in order, as they are after some changes. */
function applyChanges(
  entries: readonly StoreEntry[],
  changes: readonly StoreChange[],
): readonly StoreEntry[] {
  if (changes.length === 0) return entries
  const byKey = new Map(entries.map((entry) => [entry.key, entry]))
  for (const change of changes) {
    if (change.type === 'delete') byKey.delete(change.key)
    else {
      const { type: _, ...entry } = change
      byKey.set(change.key, entry)
    }
  }
  return [...byKey.values()].sort((a, b) => (a.key < b.key ? -1 : 1))
}
