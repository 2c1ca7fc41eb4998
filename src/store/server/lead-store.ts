/** What the leader of a store writes into the log: its limits, and the time. */
import {
  EMPTY,
  type Observable,
  type SchedulerLike,
  concat,
  defer,
  exhaustMap,
  interval,
  switchMap,
} from 'rxjs'
import type { StoreLimits } from '../state/store-command.ts'
import type { StoreReplica } from './local-access.ts'
import type { StoreState } from '../state/store-state.ts'
import { whileLeader } from '../../replication/while-leader.ts'

/** How often it writes the time while there are leases. */
const CLOCK_MS = 500

/** Writes while this replica leads. Ends with its status. */
export function leadStore(
  replica: StoreReplica,
  limits: StoreLimits,
  scheduler: SchedulerLike,
): Observable<unknown> {
  const read = <T>(look: (state: StoreState) => T): Observable<T> =>
    replica.read(look, { mode: 'local' })
  const writeLimits = read((state) => state.limits).pipe(
    switchMap(({ maxBytes, maxLeaseMs }) => {
      const areSame = maxBytes === limits.maxBytes && maxLeaseMs === limits.maxLeaseMs
      return areSame ? EMPTY : replica.propose({ type: 'limits', ...limits })
    }),
  )
  const writeTime = (leader: number): Observable<unknown> =>
    defer(() => {
      let atMs = 0
      let before = scheduler.now()
      return interval(CLOCK_MS, scheduler).pipe(
        exhaustMap(() => {
          const now = scheduler.now()
          // The clock of the system may be set.
          atMs += Math.min(Math.max(0, now - before), 2 * CLOCK_MS)
          before = now
          return read(({ hasLeases }) => hasLeases).pipe(
            switchMap((has) => (has ? replica.propose({ type: 'time', leader, atMs }) : EMPTY)),
          )
        }),
      )
    })
  return whileLeader(replica, ({ token }) => concat(writeLimits, writeTime(token)))
}
