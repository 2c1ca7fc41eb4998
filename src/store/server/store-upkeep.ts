/** What replicas write into the log by themselves: limits, the time, and delayed revocations. */
import {
  EMPTY,
  type Observable,
  type SchedulerLike,
  catchError,
  defer,
  exhaustMap,
  filter,
  interval,
  merge,
  mergeMap,
  retry,
  startWith,
  switchMap,
  timer,
} from 'rxjs'
import type { StoreCommand, StoreLimits } from '../state/store-command.ts'
import { LAST_RENEWAL_MS } from '../client/store-requests.ts'
import type { StoreReplica } from './store-machine.ts'
import { isClusterError } from '../../model/cluster-error.ts'
import { messageOf } from '../../base/thrown-text.ts'
import type { Warn } from '../client/store-access.ts'
import { whileLeader } from '../../replication/while-leader.ts'

/** How often the leader writes the time while there are leases. */
const CLOCK_MS = 500

/**
 * Runs the upkeep. A write that fails is reported, and ends nothing.
 *
 * @param commands those that this replica applies
 */
export function storeUpkeep(
  replica: StoreReplica,
  commands: Observable<StoreCommand>,
  limits: StoreLimits,
  scheduler: SchedulerLike,
  warn: Warn,
): Observable<unknown> {
  let reported = ''
  const report = (error: unknown): Observable<never> => {
    // These mean that the replica has ended or left, which it reports itself.
    const isOver = isClusterError(error, 'CLOSED', 'PROPOSAL_UNKNOWN', 'REPLICA_REMOVED')
    if (!isOver && messageOf(error) !== reported) {
      warn(`upkeep has failed, and goes on: ${(reported = messageOf(error))}`)
    }
    return EMPTY
  }
  const write = (command: StoreCommand): Observable<unknown> =>
    replica.upkeep(command).pipe(catchError(report))
  const writeLimits = defer(() => {
    const { maxBytes, maxLeaseMs } = replica.state.limits
    const areSame = maxBytes === limits.maxBytes && maxLeaseMs === limits.maxLeaseMs
    return areSame ? EMPTY : write({ type: 'limits', ...limits })
  })
  const lead = ({ token: leader }: { readonly token: number }): Observable<unknown> => {
    let atMs = 0
    let before = scheduler.now()
    const writeTime = defer(() => {
      const now = scheduler.now()
      // The clock of the system may be set.
      atMs += Math.min(Math.max(0, now - before), 2 * CLOCK_MS)
      before = now
      return replica.state.hasLeases ? write({ type: 'time', leader, atMs }) : EMPTY
    })
    const ticks = interval(CLOCK_MS, scheduler).pipe(startWith(0))
    return ticks.pipe(exhaustMap(() => merge(writeLimits, writeTime)))
  }
  // Every replica does this, because the closing holder may have been the leader.
  const revocations = commands.pipe(
    filter((command) => command.type === 'renew'),
    filter(({ isLast }) => isLast === true),
    mergeMap(({ lease }) =>
      timer(LAST_RENEWAL_MS, scheduler).pipe(
        filter(() => replica.state.leases.has(lease)),
        switchMap(() => write({ type: 'revoke', lease })),
      ),
    ),
  )
  // Its read fails at a leader that is removed, which may be added again later.
  const leading = whileLeader(replica, lead).pipe(
    retry({ delay: () => timer(CLOCK_MS, scheduler) }),
  )
  return merge(leading, revocations)
}
