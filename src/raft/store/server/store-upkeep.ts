/** What replicas write into the log by themselves: limits, the time, and revocations. */
import { restoreRefusals } from './restore-room.ts'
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
  take,
  takeUntil,
  timer,
} from 'rxjs'
import type { LeaseId, StoreCommand, StoreLimits } from '../state/store-command.ts'
import type { Mailbox } from '../../../common/ports/mailbox.ts'
import type { StoreReplica } from './store-machine.ts'
import { isClusterError } from '../../../common/model/cluster-error.ts'
import { messageOf } from '../../../common/base/thrown-text.ts'
import type { Warn } from '../client/shared/store-access.ts'
import { leaderJobs } from '../../replication/while-leader.ts'

/** How often the leader writes the time while there are leases. */
const CLOCK_MS = 500
/** A node tells its subscribers that it has closed up to 200 ms after it has disconnected. */
const CLOSED_MS = 300
/** The lease of a node that takes longer than this to close is left to expire. */
const LEAVING_MS_MAX = 60_000

/** What the upkeep of a replica works with. */
export interface UpkeepSetup extends Pick<Mailbox, 'links'> {
  /** Those that the replica applies. */
  readonly commands: Observable<StoreCommand>
  readonly limits: StoreLimits
  readonly scheduler: SchedulerLike
  readonly warn: Warn
}

/** Runs the upkeep. A write that fails is reported, and ends nothing. */
export function storeUpkeep(
  replica: StoreReplica,
  { commands, links, limits, scheduler, warn }: UpkeepSetup,
): Observable<unknown> {
  let reported = ''
  const report = (error: unknown): Observable<never> => {
    // These mean that the replica has ended or left, which it reports itself.
    const isOver = isClusterError(error, 'CLOSED', 'PROPOSAL_UNKNOWN', 'REPLICA_REMOVED')
    if (!isOver && messageOf(error) !== reported) {
      warn(`background maintenance failed, and will be retried: ${(reported = messageOf(error))}`)
    }
    return EMPTY
  }
  const write = (command: StoreCommand): Observable<unknown> =>
    replica.upkeep(command).pipe(catchError(report))
  const ownLimits: StoreCommand = { type: 'limits', ...limits }
  const hasOwnLimits = (): boolean => {
    const { maxBytes, maxLeaseMs } = replica.state.limits
    return maxBytes === limits.maxBytes && maxLeaseMs === limits.maxLeaseMs
  }
  // Entries that have yet to be applied may set other limits.
  replica.openingCommand = (isCurrent) => (isCurrent && hasOwnLimits() ? undefined : ownLimits)
  // A former leader may send its limits again, to this one.
  const restoreLimits = defer(() => (hasOwnLimits() ? EMPTY : write(ownLimits)))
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
    // At the first tick, the opening command may still be under way.
    const onTick = (_: unknown, count: number): Observable<unknown> =>
      count === 0 ? writeTime : merge(restoreLimits, writeTime)
    return ticks.pipe(exhaustMap(onTick))
  }
  // Every replica does this, because the closing holder may have been the leader.
  const revokeAfter = (pid: Mailbox['pid'], lease: LeaseId): Observable<unknown> => {
    const isGone = (): boolean => links.value.get(pid)?.state !== 'up'
    // Without a link, this replica cannot tell when the node has closed.
    if (isGone()) return EMPTY
    return links.pipe(
      filter(isGone),
      take(1),
      filter((now) => now.get(pid)?.state !== 'idle'),
      takeUntil(timer(LEAVING_MS_MAX, scheduler)),
      switchMap(() => timer(CLOSED_MS, scheduler)),
      filter(() => replica.state.leases.has(lease)),
      switchMap(() => write({ type: 'revoke', lease })),
    )
  }
  const revocations = commands.pipe(
    filter((command) => command.type === 'renew'),
    mergeMap(({ lease, leaving }) => (leaving === undefined ? EMPTY : revokeAfter(leaving, lease))),
  )
  // Its read fails at a leader that is removed, which may be added again later.
  const leading = leaderJobs(replica, lead).pipe(retry({ delay: () => timer(CLOCK_MS, scheduler) }))
  return merge(leading, revocations, restoreRefusals(replica, commands).pipe(mergeMap(write)))
}
