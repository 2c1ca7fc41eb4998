/**
 * Detects that a replica is out of contact with its group, as when no majority can answer. A close
 * then need not wait for the group.
 */
import { type Observable, catchError, combineLatest, filter, of } from 'rxjs'
import type { Link, Links } from '../../../common/model/peer.ts'
import type { ReplicaStatus } from '../../consensus/raft/status.ts'
import type { ReplicationState } from '../health/replication-state.ts'

const IN_CONTACT = new Set<ReplicationState>(['current', 'behind', 'starting'])

/** Returns whether a link has failed. One that is still connecting for the first time has not. */
export function hasFailed(link: Link | undefined): boolean {
  return link?.state === 'down' || link?.state === 'unresponsive'
}

/** Emits whenever a replica is known to be out of contact, and at once if it is so now. */
export function outOfContact(
  replica: {
    readonly pid: number
    readonly status: Observable<ReplicaStatus>
    readonly replicationState: Observable<ReplicationState>
  },
  links: Observable<Links>,
): Observable<unknown> {
  return combineLatest([replica.status, replica.replicationState, links]).pipe(
    filter(([{ voters, awaited }, replicationState, all]) => {
      const absent = voters.filter(
        (pid) => pid !== replica.pid && (!all.has(pid) || hasFailed(all.get(pid))),
      )
      const lacksMajority = absent.length > 0 && 2 * absent.length >= voters.length
      return lacksMajority || awaited.length > 0 || !IN_CONTACT.has(replicationState)
    }),
    // Treat a failed replica as out of contact. It fails its own commands.
    catchError(() => of(undefined)),
  )
}
