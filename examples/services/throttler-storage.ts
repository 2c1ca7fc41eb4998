import { type ThrottlerStorage, ThrottlerStorageService } from '@nestjs/throttler'
import { type ClusterNode, defineRequest, handle, oneOf, request } from 'rx-cluster'
import {
  Subject,
  catchError,
  finalize,
  firstValueFrom,
  map,
  takeUntil,
  throttleTime,
  timeout,
} from 'rxjs'
import { z } from 'zod'

const Increment = defineRequest({
  name: 'throttler',
  // The arguments of `increment`: key, ttl, limit, blockDuration and throttlerName.
  request: z.tuple([z.string(), z.number(), z.number(), z.number(), z.string()]),
  reply: z.object({
    totalHits: z.number(),
    timeToExpire: z.number(),
    isBlocked: z.boolean(),
    timeToBlockExpire: z.number(),
  }),
})

/**
 * Returns a storage for `@nestjs/throttler`. The node that owns a key counts its hits in Nest's own
 * storage, so the limits work as they do in a single process. If the owner does not answer within
 * `timeoutMs`, this node counts the hit itself. Call this once per node:
 *
 *     ThrottlerModule.forRootAsync({
 *       inject: [CLUSTER_NODE],
 *       useFactory: (node: ClusterNode) => ({
 *         throttlers: [{ ttl: 10_000, limit: 5 }],
 *         storage: throttlerStorage(node),
 *       }),
 *     })
 */
export function throttlerStorage(node: ClusterNode, timeoutMs = 250): ThrottlerStorage {
  const own = new ThrottlerStorageService()
  handle(node, Increment, ({ msg }) => own.increment(...msg), { offer: true })
    .pipe(finalize(() => own.onApplicationShutdown()))
    .subscribe()
  const failures = new Subject<unknown>()
  failures
    .pipe(throttleTime(10_000), takeUntil(node.closing))
    .subscribe((error) => console.warn(`the rate limit is counting locally: ${String(error)}`))
  return {
    increment(...hit) {
      const [key] = hit
      // If the owner is lost, `idempotent` retries at the next owner, whose count starts at 0.
      const reply = request(node, oneOf({ key }), Increment, hit, { idempotent: true, timeoutMs })
      const record = reply.pipe(
        timeout(timeoutMs), // for all attempts together
        map(({ msg }) => msg),
        catchError((error) => {
          failures.next(error)
          return own.increment(...hit)
        }),
      )
      return firstValueFrom(record)
    },
  }
}
