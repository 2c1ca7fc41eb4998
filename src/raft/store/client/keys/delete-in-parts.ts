/**
 * Deletes the keys under a prefix in many small transactions, so other commands can run in between.
 */
import { EMPTY, type Observable, concatMap, expand, from, map, mergeMap, of, reduce } from 'rxjs'
import { type StoreAccess, retryAfter } from '../shared/store-access.ts'
import type { Written } from '../store.ts'

const LISTED_KEYS = 1_000
/** Maximum number of keys per transaction. */
const PART_KEYS = 100
/** Overhead of one deletion in a command, excluding its key. */
const WRITE_BYTES = 32

type Deleted = Written & { readonly deleted: number }

/**
 * Deletes all keys under `prefix`, and emits once at the end.
 * @param remove deletes a list of keys, which include the view's prefix
 */
export function deleteInParts(
  access: StoreAccess,
  prefix: string,
  remove: (keys: readonly string[]) => Observable<Written>,
): Observable<Deleted> {
  const deleteFrom = (first: string): Observable<Deleted & { readonly last?: string }> =>
    access.read({ type: 'list', prefix, first, limit: LISTED_KEYS }, 'linearizable').pipe(
      retryAfter('REVISION_COMPACTED'),
      concatMap(({ records, revision }) => {
        const keys = records.map(({ key }) => key)
        const last = keys.at(-1)
        if (last === undefined) return of({ revision, deleted: 0 })
        return from(partsOf(keys, access.commandBytesMax)).pipe(
          mergeMap(remove),
          reduce((latest, written) => Math.max(latest, written.revision), revision),
          map((latest) => ({ revision: latest, deleted: keys.length, last })),
        )
      }),
    )
  return deleteFrom('').pipe(
    expand(({ last }) => (last === undefined ? EMPTY : deleteFrom(`${last}\0`))),
    reduce((all, { revision, deleted }) => ({ revision, deleted: all.deleted + deleted }), {
      revision: 0,
      deleted: 0,
    }),
  )
}

function partsOf(keys: readonly string[], commandBytesMax: number): string[][] {
  const keyBytes = WRITE_BYTES + 3 * Math.max(...keys.map(({ length }) => length))
  const size = Math.max(1, Math.min(PART_KEYS, Math.floor(commandBytesMax / keyBytes) - 1))
  const count = Math.ceil(keys.length / size)
  return Array.from({ length: count }, (_, at) => keys.slice(at * size, (at + 1) * size))
}
