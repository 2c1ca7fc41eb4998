/** Keeps the lead away from a closing node, which runs no more jobs of `whileLeader`. */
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
 * Hands over whenever the replica leads. A group takes no commands during a transfer, so each voter
 * is tried only once: nodes that close together would otherwise pass the lead around for ever.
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
      // A transfer that fails changes no status.
      switchMap((leads) => (leads ? timer(0, raft.tuning.heartbeatMs, scheduler) : EMPTY)),
      // A replica that has failed reports that by itself, and leads no more.
      catchError(() => EMPTY),
    )
    .subscribe(tryNext)
}
