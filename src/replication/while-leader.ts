/** The creation function `whileLeader`. */
import { EMPTY, distinctUntilChanged, endWith, finalize, map, switchMap } from 'rxjs'
import type { Observable, ObservableInput } from 'rxjs'
import type { Index, Term } from '../consensus/raft/raft-log.ts'
import type { Replica } from './replica.ts'
import { A_FUNCTION, checkArgument, withMethods } from '../model/check-arguments.ts'

const A_REPLICA = withMethods('a replica of openReplica', 'read')

/** A time in which a replica leads. */
export interface LeadershipTerm {
  readonly term: Term
  /**
   * Larger than that of every former leader. Pass it to what you protect, and let that refuse
   * smaller ones.
   */
  readonly token: Index
}

/**
 * Subscribes to what `project` returns while this replica leads its group. This is no mutual
 * exclusion: a leader that was paused finds out late that another one leads. The token is what
 * protects.
 *
 * ```ts usage
 * whileLeader(replica, ({ token }) => timer(0, 60_000).pipe(concatMap(() => cleanUp(token))))
 *   .subscribe()
 * ```
 *
 * It begins when this replica has applied every command of former leaders, and unsubscribes when it
 * stops leading. Errors and completes as the `status` of the replica does.
 *
 * @param replica that of `openReplica`, or `store.replica`
 * @param project returns an Observable, a promise or an iterable. A promise cannot be unsubscribed:
 *   its `signal` is aborted instead, when the leadership, the subscription or the job ends
 * @returns the values of all of them, one after another; a subscription costs one read per term
 */
export function whileLeader<T>(
  replica: Pick<Replica<unknown, never, unknown>, 'status'> &
    Partial<Pick<Replica<unknown, never, unknown>, 'read'>>,
  project: (leadership: LeadershipTerm & { readonly signal: AbortSignal }) => ObservableInput<T>,
): Observable<T> {
  checkArgument('whileLeader', 'replica', replica, A_REPLICA)
  checkArgument('whileLeader', 'project', project, A_FUNCTION)
  return replica.status.pipe(
    map(({ role, term }) => (role === 'leader' ? term : undefined)),
    // A closed replica leads no more.
    endWith(undefined),
    distinctUntilChanged(),
    switchMap((term) => {
      if (term === undefined) return EMPTY
      const token = (replica as Replica<unknown, never, unknown>).read((_, index) => index)
      const job = new AbortController()
      return token.pipe(
        switchMap((index) => {
          const leadership = { term, token: index, signal: job.signal }
          // The term and the token can still be sent or stored as one value.
          return project(Object.defineProperty(leadership, 'signal', { enumerable: false }))
        }),
        finalize(() => job.abort()),
      )
    }),
  )
}
