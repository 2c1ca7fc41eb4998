/** The recipe for repeats that applications have copied from the manual of 0.11.0. */
import type { Store } from '../../src/raft.ts'
import { concat, filter, firstValueFrom, repeat, switchMap, timeout, toArray } from 'rxjs'
import type { ZodType } from 'zod'

/** After any failure, call it again with the same `requestId`, on any instance, within ten minutes. */
export async function updateOnce<T>(
  store: Store,
  { key, schema, requestId }: { key: string; schema: ZodType<T>; requestId: string },
  change: (value: T | undefined) => T,
): Promise<void> {
  if (!requestId) throw new Error(`the update of ${key} needs a requestId`)
  const marker = `done/${JSON.stringify([key, requestId])}`
  // The marker is read last, so that `change` never sees the result of its own request.
  const attempt = concat(store.get(key), store.get(marker)).pipe(
    toArray(),
    switchMap(([entry, done]) => {
      if (done) return [{ isDone: true }]
      const value = schema.parse(change(entry && schema.parse(entry.value)))
      return store.transact({
        if: [
          { key, ifRevision: entry?.revision ?? 0 },
          { key: marker, ifRevision: 0 },
        ],
        then: [
          { put: key, value },
          { put: marker, value: true, ttlMs: 600_000 },
        ],
      })
    }),
  )
  await firstValueFrom(
    attempt.pipe(
      repeat(),
      filter(({ isDone }) => isDone),
      timeout(5_000),
    ),
  )
}
