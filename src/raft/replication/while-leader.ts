/** The creation function `whileLeader`. */
import {
  EMPTY,
  Observable,
  type ObservableInput,
  Subscription,
  distinctUntilChanged,
  endWith,
  map,
  switchMap,
  takeUntil,
  tap,
} from 'rxjs'
import type { Index, Term } from '../consensus/raft/raft-log.ts'
import type { Replica } from './replica.ts'
import { A_FUNCTION, checkArgument, withMethods } from '../../common/model/check-arguments.ts'
import { holding } from '../../common/runtime/awaited-calls.ts'
import { STOP_ADVICE, runJob, workWithin } from '../../common/handlers/run-job.ts'
import { REPLICA_OWNERS } from './admin/node-replicas.ts'
import { servicesBehind } from '../../common/ports/node-services.ts'
import { systemEnvironment } from '../../common/runtime/system.ts'

const A_REPLICA = withMethods('a replica returned by openReplica', 'read')

/** A number for each job function, which identifies the job because it has no name. */
const JOB_NUMBERS = new WeakMap<object, number>()
let jobCount = 0

/** A period during which a replica is the leader. */
export interface LeadershipTerm {
  readonly term: Term
  /**
   * A fencing token that is larger than every earlier leader's token. Pass it to the resource that
   * you are protecting, and have that resource reject smaller tokens.
   */
  readonly token: Index
}

/**
 * Subscribes to the result of `project` while this replica is the leader of its group. This does
 * not guarantee mutual exclusion, because a leader that was paused can be slow to learn that it has
 * been replaced. Use the fencing token to protect shared resources.
 *
 * ```ts usage
 * whileLeader(replica, async ({ token, signal }) => {
 *   while (!signal.aborted) {
 *     await cleanUp(token, signal)
 *     await sleep(60_000, undefined, { signal }) // setTimeout of node:timers/promises
 *   }
 * }).pipe(tap({ error: console.error }), retry({ delay: 5_000 })).subscribe()
 * ```
 *
 * The job starts once this replica has applied every command from earlier leaders, which takes one
 * read per term. The job is unsubscribed when the replica stops leading. The result errors and
 * completes with the replica's `status`.
 *
 * An async job ends when its promise settles, whatever it has started. This one lasts until its
 * `signal` aborts:
 *
 *     whileLeader(replica, async ({ signal }) => {
 *       const consumer = await startConsumer()
 *       if (!signal.aborted) await once(signal, 'abort')
 *       await consumer.stop()
 *     }).subscribe()
 *
 * A job that fails errors the result. The replica stays the leader, so no node runs the job until you
 * subscribe again. When the node closes, its replica hands the lead over once the job has settled.
 *
 * @param replica the result of `openReplica`, or `store.replica`
 * @param project returns an Observable, a promise or an iterable. A promise cannot be unsubscribed,
 *   so its `signal` is aborted instead when the leadership, the subscription or the job ends, or the
 *   replica or its node begins to close. The close, and the next run of the same function on this
 *   node, wait for the promise for up to `closeTimeoutMs`, so a job must not await the close
 * @returns an Observable of the values from each term's job, in order
 */
export function whileLeader<T>(
  replica: Pick<Replica<unknown, never, unknown>, 'status'> & {
    read?<R>(look: (state: unknown, index: Index) => R): Observable<R>
  },
  project: (leadership: LeadershipTerm & { readonly signal: AbortSignal }) => ObservableInput<T>,
): Observable<T> {
  checkArgument('whileLeader', 'replica', replica, A_REPLICA)
  checkArgument('whileLeader', 'project', project, A_FUNCTION)
  const subscribe = (): void => {
    const owner = REPLICA_OWNERS.get(replica.status)
    if (owner !== undefined) owner.hasJobs = true
  }
  return holding('whileLeader', leaderJobs(replica, project).pipe(tap({ subscribe })))
}

/**
 * @internal `whileLeader` for the library's own jobs, which do not trigger a leadership transfer
 *   when the node closes.
 */
export function leaderJobs<T>(
  ...[replica, project]: Parameters<typeof whileLeader<T>>
): Observable<T> {
  const { status } = replica
  const { mailbox, group, work } = REPLICA_OWNERS.get(status) ?? {
    mailbox: status,
    group: '',
    work: workWithin(status),
  }
  const services = servicesBehind(mailbox)
  const jobOf = (term: Term, token: Index): Observable<T> =>
    new Observable((subscriber) => {
      const run = new Subscription()
      subscriber.add(run)
      const job = {
        mailbox,
        work,
        key: `whileLeader ${group} ${numberOf(project)}`,
        what: `the job of whileLeader in "${group}"`,
        ifAbandoned: `and the next leader may now start it: ${STOP_ADVICE}`,
        warn: (services ?? systemEnvironment).warn,
        // The signal is not enumerable, so that the term and the token can be sent or stored.
        start: (signal: AbortSignal) =>
          project(Object.defineProperty({ term, token, signal }, 'signal', { enumerable: false })),
        onEnded: (hasFailed: boolean) => {
          if (hasFailed) services?.tallies?.add('job-failed', `whileLeader ${group}`)
        },
      }
      runJob(job, run, subscriber)
    })
  return status.pipe(
    map(({ role, term }) => (role === 'leader' ? term : undefined)),
    // Stop the job when the replica closes.
    endWith(undefined),
    distinctUntilChanged(),
    switchMap((term) => {
      if (term === undefined) return EMPTY
      const token = (replica as Replica<unknown, never, unknown>).read((_, index) => index)
      return token.pipe(
        switchMap((index) => jobOf(term, index)),
        takeUntil(work.stopping),
      )
    }),
  )
}

function numberOf(project: object): number {
  const number = JOB_NUMBERS.get(project) ?? ++jobCount
  JOB_NUMBERS.set(project, number)
  return number
}
