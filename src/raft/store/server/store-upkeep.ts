/**
 * The commands that replicas propose in the background: limits, clock entries and lease
 * revocations.
 */
import { restoreRefusals } from './restore-room.ts'
import {
  EMPTY,
  type Observable,
  type SchedulerLike,
  asapScheduler,
  auditTime,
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
/**
 * Delay between a node's disconnect and the revocation of its lease. A node notifies its own
 * subscribers of its close up to 200 ms after it has disconnected.
 */
const CLOSED_MS = 300
/** How long to wait for a closing node to disconnect. After that, its lease is left to expire. */
const LEAVING_MS_MAX = 60_000

/** The dependencies of `storeUpkeep`. */
export interface UpkeepSetup extends Pick<Mailbox, 'links'> {
  /** The commands that the replica applies. */
  readonly commands: Observable<StoreCommand>
  /** Returns the limits that this replica sets while it leads. */
  readonly limits: () => StoreLimits
  readonly scheduler: SchedulerLike
  readonly warn: Warn
}

/**
 * Runs a replica's background writes. A failed write causes at most a warning, and does not stop
 * the others.
 */
export function storeUpkeep(
  replica: StoreReplica,
  { commands, links, limits, scheduler, warn }: UpkeepSetup,
): Observable<unknown> {
  let reported = ''
  const report = (error: unknown): Observable<never> => {
    // Do not warn if the replica has stopped or left the group, which it reports itself.
    const isOver = isClusterError(error, 'CLOSED', 'PROPOSAL_UNKNOWN', 'REPLICA_REMOVED')
    if (!isOver && messageOf(error) !== reported) {
      warn(`background maintenance failed, and will be retried: ${(reported = messageOf(error))}`)
    }
    return EMPTY
  }
  const write = (command: StoreCommand): Observable<unknown> =>
    replica.upkeep(command).pipe(catchError(report))
  const ownLimits = (): StoreCommand => ({ type: 'limits', ...limits() })
  const hasOwnLimits = (): boolean => {
    const { maxBytes, maxLeaseMs } = replica.state.limits
    const own = limits()
    return maxBytes === own.maxBytes && maxLeaseMs === own.maxLeaseMs
  }
  // A new leader proposes its limits, unless they are already in effect. If its state is not
  // current, it proposes them anyway, because unapplied entries may set other limits.
  replica.openingCommand = (isCurrent) => (isCurrent && hasOwnLimits() ? undefined : ownLimits())
  // Emits once after each run of commands. `commands` emits just before a command is applied.
  const applied = commands.pipe(auditTime(0, asapScheduler))
  const lead = ({ token: leader }: { readonly token: number }): Observable<unknown> => {
    let atMs = 0
    let before = scheduler.now()
    const writeTime = defer(() => {
      const now = scheduler.now()
      // Clamp the step, because the system clock may jump.
      atMs += Math.min(Math.max(0, now - before), 2 * CLOCK_MS)
      before = now
      return replica.state.hasLeases ? write({ type: 'time', leader, atMs }) : EMPTY
    })
    const ticks = interval(CLOCK_MS, scheduler)
    // Write this leader's limits whenever others are in effect: a store can fill up between two
    // ticks, and a former leader may retry its own `limits` command through this one.
    const writeLimits = merge(ticks, applied).pipe(
      filter(() => !hasOwnLimits()),
      exhaustMap(() => write(ownLimits())),
    )
    return merge(
      ticks.pipe(
        startWith(0),
        exhaustMap(() => writeTime),
      ),
      writeLimits,
    )
  }
  // Revoke a closing holder's lease once the link to it is lost or unresponsive. Every replica does
  // this, because the holder may have been the leader.
  const revokeAfter = (pid: Mailbox['pid'], lease: LeaseId): Observable<unknown> => {
    const isGone = (): boolean => links.value.get(pid)?.state !== 'up'
    // Give up if the link is not up, because this replica then cannot detect when the node closes.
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
  // Retry, because the read in `leaderJobs` fails if the leader is removed from the group, and it
  // may be added again later.
  const leading = leaderJobs(replica, lead).pipe(retry({ delay: () => timer(CLOCK_MS, scheduler) }))
  return merge(leading, revocations, restoreRefusals(replica, commands).pipe(mergeMap(write)))
}
