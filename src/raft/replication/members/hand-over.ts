/** Transfers the leadership, and waits for the new leader. */
import {
  type Observable,
  type SchedulerLike,
  filter,
  first,
  map,
  switchMap,
  throwError,
  timeout,
} from 'rxjs'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { ReplicaStatus } from '../../consensus/raft/status.ts'

/** The replica that asks for a transfer. */
export interface HandOverSetup {
  /** The replica's status, which errors when the replica ends. */
  readonly status: Observable<ReplicaStatus>
  readonly ask: () => void
  readonly waitMs: number
  readonly scheduler: SchedulerLike
}

/** See `Replica.transfer`. */
export function handOver(
  to: Pid | undefined,
  { status, ask, waitMs, scheduler }: HandOverSetup,
): Observable<Pid> {
  const fail = (problem: string): Observable<never> =>
    throwError(() => new ClusterError('TRANSFER_FAILED', `${problem}, so the leader is unchanged`))
  const giveUp = (): Observable<never> =>
    fail(to === undefined ? 'no other replica took over' : `replica ${to} did not take over`)
  return status.pipe(
    first(({ leader, voters }) => leader !== undefined && voters.length > 0),
    switchMap(({ leader: former, voters }) => {
      if (to !== undefined && !voters.includes(to)) return fail(`node ${to} is not a voter`)
      if (former !== to) ask()
      return status.pipe(
        map(({ leader }) => leader),
        filter((leader) => leader !== undefined),
        first((leader) => (to === undefined ? leader !== former : leader === to)),
      )
    }),
    timeout({ first: waitMs, scheduler, with: giveUp }),
  )
}
