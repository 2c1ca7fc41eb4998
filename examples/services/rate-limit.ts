import { type ClusterNode, defineRequest, handle, oneOf, request } from 'rx-cluster'
import {
  Subject,
  catchError,
  firstValueFrom,
  map,
  of,
  takeUntil,
  throttleTime,
  timeout,
} from 'rxjs'
import { z } from 'zod'

const Hit = defineRequest({ name: 'hit', request: z.string(), reply: z.number() })

/** Counts one hit of a key, and returns whether it is within the limit of its window. */
export type IsAllowed = (key: string, limit: number) => Promise<boolean>

/**
 * Counts the hits of each key, per time window, on the node that owns the key. If that node does
 * not answer within `timeoutMs`, this node counts the hit. Call this once on every instance.
 */
export function rateLimit(node: ClusterNode, windowMs: number, timeoutMs = 250): IsAllowed {
  const counts = new Map<string, number>()
  function count(key: string): number {
    const hits = (counts.get(key) ?? 0) + 1
    if (hits === 1) setTimeout(() => counts.delete(key), windowMs).unref()
    counts.set(key, hits)
    return hits
  }
  handle(node, Hit, ({ msg }) => count(msg), { offer: true }).subscribe()
  const failures = new Subject<unknown>()
  failures
    .pipe(throttleTime(10_000), takeUntil(node.closing))
    .subscribe((error) => console.warn(`the rate limit is counting locally: ${String(error)}`))
  return async (key, limit) => {
    // If the owner is lost, `idempotent` retries at the next owner, whose count starts at 0.
    const hits = request(node, oneOf({ key }), Hit, key, { idempotent: true, timeoutMs }).pipe(
      timeout(timeoutMs), // for all attempts together
      map(({ msg }) => msg),
      catchError((error) => {
        failures.next(error)
        return of(count(key))
      }),
    )
    return (await firstValueFrom(hits)) <= limit
  }
}
