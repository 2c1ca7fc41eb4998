/** Reads and writes a store through the replicas of other processes. */
import { ANSWER_MS, CHANGES_MS } from '../server/serve-store.ts'
import type { ChangeBatch, StoreAnswer, StoreQuery } from '../state/store-query.ts'
import {
  Observable,
  type SchedulerLike,
  type Subscriber,
  Subscription,
  asapScheduler,
  expand,
  map,
  timer,
} from 'rxjs'
import type { ReadMode, StoreAccess } from './store-access.ts'
import type { Revision, StoreCommand, StoreResult } from '../state/store-command.ts'
import type { BlockOutcome } from '../../replication/relayed-commands.ts'
import { ClusterError } from '../../model/cluster-error.ts'
import { MemberList } from './member-list.ts'
import type { Pid } from '../../model/pid.ts'
import type { Proposal } from '../../consensus/raft/raft-state.ts'
import { Proposer } from '../../replication/proposer.ts'
import type { Random } from '../../base/seeded-random.ts'
import type { RequestMailbox } from '../../operators/request.ts'
import { listPages } from './list-pages.ts'

/** What a client of a group needs. */
export interface RemoteOptions {
  readonly group: string
  readonly members: readonly Pid[]
  readonly maxPending?: number | undefined
  readonly scheduler: SchedulerLike
  readonly random: Random
}

/** A query that waits for its answer. */
interface PendingQuery {
  readonly query: StoreQuery
  readonly subscriber: Subscriber<StoreAnswer>
}

/** The access of a process without a replica. */
export class RemoteAccess implements StoreAccess {
  readonly #members: MemberList
  readonly #proposer: Proposer<StoreCommand, StoreResult>
  readonly #requests = new Subscription()
  /** The queries of this task, by their mode: they become one request. */
  readonly #queries = new Map<ReadMode, PendingQuery[]>()
  /** Those that wait for an answer. */
  readonly #subscribers = new Set<Subscriber<never>>()
  /** Why it has ended. */
  #end: ClusterError | undefined

  constructor(mailbox: RequestMailbox<never>, options: RemoteOptions) {
    const onMissed = (): void => this.#proposer.proposals.onMissed()
    this.#members = new MemberList(mailbox, { ...options, onMissed })
    this.#proposer = new Proposer({
      ...options,
      retryMs: 2 * ANSWER_MS,
      propose: (proposals) => {
        for (const proposal of proposals) this.#propose(proposal)
      },
    })
    // Where there is no leader, a member waits for one.
    this.#proposer.proposals.onLeader(true)
  }

  propose(command: StoreCommand): Observable<{ readonly result: StoreResult }> {
    return this.#proposer.propose(command)
  }

  read(query: StoreQuery, mode: ReadMode): Observable<StoreAnswer> {
    const ask = (one: StoreQuery): Observable<StoreAnswer> =>
      this.#whileOpen((subscriber) => this.#addQuery(mode, { query: one, subscriber }))
    return query.type === 'get' ? ask(query) : listPages(query, ask, this)
  }

  changes(prefix: string, first: Revision, last?: Revision): Observable<ChangeBatch> {
    const ask = (from: Revision): Observable<ChangeBatch> =>
      this.#members
        .ask({ type: 'changes', prefix, first: from, last }, 2 * CHANGES_MS, false)
        .pipe(map(({ changes }) => changes as ChangeBatch))
    const batches = ask(first).pipe(expand(({ next }) => ask(next)))
    return this.#whileOpen((subscriber) => subscriber.add(batches.subscribe(subscriber)))
  }

  /** Ends all requests. */
  close(): void {
    if (this.#end !== undefined) return
    const error = new ClusterError('CLOSED', 'the store is closed')
    this.#end = error
    this.#requests.unsubscribe()
    this.#proposer.close(error)
    for (const subscriber of [...this.#subscribers]) subscriber.error(error)
  }

  #whileOpen<T>(start: (subscriber: Subscriber<T>) => void): Observable<T> {
    return new Observable((subscriber) => {
      if (this.#end !== undefined) {
        subscriber.error(this.#end)
        return undefined
      }
      this.#subscribers.add(subscriber)
      start(subscriber)
      return () => this.#subscribers.delete(subscriber)
    })
  }

  #propose(proposal: Proposal): void {
    const reply = this.#members.ask({ type: 'propose', ...proposal }, ANSWER_MS, true)
    this.#requests.add(
      reply.subscribe({
        next: ({ propose }) => this.#report(propose as BlockOutcome),
        // `Proposals` sends it again.
        error: () => undefined,
      }),
    )
  }

  #report({ session, nonce, applied, failed, expired }: BlockOutcome): void {
    const { proposals } = this.#proposer
    if (nonce !== undefined) proposals.onSession(nonce, session)
    const headerOf = (number: number) => ({ session, number, settled: 1 })
    for (const [number, index, result] of applied) {
      const outcome = { index, term: 0, command: undefined, result }
      proposals.onCommand(headerOf(number), { type: 'applied', applied: outcome })
    }
    for (const [number, message] of failed) {
      proposals.onCommand(headerOf(number), { type: 'threw', error: new Error(message) })
    }
    for (const number of expired) proposals.onCommand(headerOf(number), { type: 'expired' })
  }

  #addQuery(mode: ReadMode, pending: PendingQuery): void {
    const queries = this.#queries.get(mode)
    if (queries !== undefined) {
      queries.push(pending)
      return
    }
    this.#queries.set(mode, [pending])
    this.#requests.add(timer(0, asapScheduler).subscribe(() => this.#flush(mode)))
  }

  #flush(mode: ReadMode): void {
    const pending = this.#queries.get(mode) ?? []
    this.#queries.delete(mode)
    const queries = pending.map(({ query }) => query)
    const reply = this.#members.ask({ type: 'read', mode, queries }, ANSWER_MS, mode !== 'local')
    this.#requests.add(
      reply.subscribe({
        next: ({ read = [] }) => {
          for (const [at, { subscriber }] of pending.entries()) {
            subscriber.next(read[at] as StoreAnswer)
            subscriber.complete()
          }
        },
        error: (error) => {
          for (const { subscriber } of pending) subscriber.error(error)
        },
      }),
    )
  }
}
