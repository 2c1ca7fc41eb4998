/** Moves the leadership away from a closing node, which no longer runs `whileLeader` jobs. */
import {
  EMPTY,
  type Observable,
  type SchedulerLike,
  type Subscription,
  catchError,
  distinctUntilChanged,
  map,
  switchMap,
  timer,
} from 'rxjs'
import type { Links } from '../../../common/model/peer.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Raft } from '../../consensus/raft/raft-state.ts'
import type { ReplicaStatus } from '../../consensus/raft/status.ts'
import { bestFollower } from '../../consensus/raft/transfer.ts'
import { hasFailed } from './out-of-contact.ts'

/** The replica of a closing node. */
export interface ClosingReplica {
  readonly raft: Raft
  readonly status: Observable<ReplicaStatus>
  readonly scheduler: SchedulerLike
  links(): Links
  transfer(to: Pid): void
}

/**
 * Transfers the leadership whenever this replica leads. Each voter is tried only once, because
 * nodes that close together would otherwise pass it around forever, and commands wait during each
 * transfer.
 */
export function passLeadOn(replica: ClosingReplica): Subscription {
  const { raft, status, scheduler } = replica
  const tried = new Set<Pid>()
  const tryNext = (): void => {
    if (raft.role !== 'leader' || raft.transfer !== undefined) return
    const absent = [...raft.followers.keys()].filter((pid) => hasFailed(replica.links().get(pid)))
    const to = bestFollower(raft, scheduler.now(), new Set([...tried, ...absent]))
    if (to === undefined) return
    tried.add(to)
    replica.transfer(to)
  }
  return status
    .pipe(
      map(({ role }) => role === 'leader'),
      distinctUntilChanged(),
      // Poll while leading, because a failed transfer does not change the status.
      switchMap((leads) => (leads ? timer(0, raft.tuning.heartbeatMs, scheduler) : EMPTY)),
      // Ignore the error: a failed replica reports it by itself, and no longer leads.
      catchError(() => EMPTY),
    )
    .subscribe(tryNext)
}
