/**
 * Ends the wait for a lock after `waitMs`, unless a read shows that the waiter already holds it.
 */
import {
  EMPTY,
  type Observable,
  type SchedulerLike,
  concat,
  merge,
  mergeMap,
  switchMap,
  take,
} from 'rxjs'
import { ClusterError } from '../../../../common/model/cluster-error.ts'
import type { LeaseId } from '../../state/store-command.ts'
import { lockKey } from '../../state/store-record.ts'
import { decodeValue } from '../../state/stored-value.ts'
import type { StoreAccess } from '../shared/store-access.ts'
import { delayOf } from '../../../../common/ports/long-timer.ts'

/** How long the group may take to answer after `waitMs`: several round trips between continents. */
const GRACE_MS = 1_000
/**
 * The timeout for `waitMs: 0`, which only tries the lock. It equals the default request timeout.
 */
const TRY_MS = 5_000

/** One subscriber's wait for a lock. */
export interface LockWait {
  readonly name: string
  readonly waitMs: number
  /** Emits the waiter's lease once it is in the lock's queue. Replays it to late subscribers. */
  readonly queued: Observable<LeaseId>
  /** Completes when each release that this store handle has begun is confirmed or given up. */
  readonly released: Observable<never>
}

/** Errors when the wait times out. Unsubscribe once the lock is held. */
export function lockLimit(
  { name, waitMs, queued, released }: LockWait,
  access: StoreAccess,
  scheduler: SchedulerLike,
): Observable<never> {
  const lock = `the lock ${JSON.stringify(name)}`
  // Use a linearizable read, because the waiter's watch may lag and report a free lock as busy.
  const holder = concat(released, access.read({ type: 'get', key: lockKey(name) }, 'linearizable'))
  const check = (lease: LeaseId): Observable<never> =>
    holder.pipe(
      mergeMap(({ records: [record] }) => {
        if (record?.value !== undefined && decodeValue(record.value) === lease) return EMPTY
        const held = waitMs === 0 ? 'is held' : `was still held after ${waitMs} ms`
        throw new ClusterError('LOCK_BUSY', `${lock} ${held}: try again later, or raise waitMs`)
      }),
    )
  const limitMs = waitMs === 0 ? TRY_MS : waitMs + GRACE_MS
  const giveUp = (): never => {
    const problem = `the store "${access.group}" did not grant ${lock} within ${limitMs} ms`
    throw new ClusterError(
      'REQUEST_TIMEOUT',
      `${problem}: check that a majority of its members runs`,
    )
  }
  const due = delayOf(waitMs, scheduler).pipe(switchMap(() => queued.pipe(take(1))))
  return merge(due.pipe(switchMap(check)), delayOf(limitMs, scheduler).pipe(mergeMap(giveUp)))
}
