/**
 * Batches queries into requests that fit in a message, and limits the number of requests in flight.
 */
import type { GroupRequests, MemberReply } from './group-requests.ts'
import {
  EMPTY,
  Observable,
  type Subscriber,
  asapScheduler,
  catchError,
  expand,
  map,
  of,
} from 'rxjs'
import { type ReadMode, isErrorOfPart } from '../shared/store-access.ts'
import { ClusterError } from '../../../../common/model/cluster-error.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { StoreQuery } from '../../state/store-query.ts'
import type { Target } from './member-list.ts'

const REQUESTS_MAX = 4
const QUERIES_MAX = 1_000
/**
 * Upper bounds for how much a request and a query count towards `maxMessageValues`, and for a
 * query's overhead in bytes.
 */
const REQUEST_VALUES = 20
const QUERY_VALUES = 13
const QUERY_BYTES = 70
const REQUEST_BYTES_MAX = 256 * 1024

/** A reply, and the position of one query's answer in it. */
export type Answered = readonly [reply: MemberReply, at: number]

interface Pending {
  readonly query: StoreQuery
  readonly subscriber: Subscriber<unknown>
  readonly project: (answered: Answered) => unknown
  /** Set once the query has been moved from the queue into a batch. */
  onEnded: (() => void) | undefined
}

type Batch = readonly Pending[]

/** Batches the queries that have the same read mode and target. */
export class QueryBatches {
  readonly #requests: GroupRequests
  readonly #mode: ReadMode
  readonly #target: Target | Pid
  readonly #queue = new Set<Pending>()
  #inFlight = 0
  #isScheduled = false

  constructor(requests: GroupRequests, mode: ReadMode, target: Target | Pid) {
    this.#requests = requests
    this.#mode = mode
    this.#target = target
  }

  ask<T>(query: StoreQuery, project: (answered: Answered) => T): Observable<T> {
    return new Observable((subscriber) => {
      const pending: Pending = { query, subscriber, project, onEnded: undefined }
      this.#queue.add(pending)
      this.#schedule()
      return () => (pending.onEnded === undefined ? this.#queue.delete(pending) : pending.onEnded())
    })
  }

  #schedule(): void {
    if (this.#isScheduled || this.#queue.size === 0) return
    this.#isScheduled = true
    asapScheduler.schedule(() => {
      this.#isScheduled = false
      while (this.#queue.size > 0 && this.#inFlight < REQUESTS_MAX) this.#start(this.#takeBatch())
    })
  }

  #takeBatch(): Batch {
    const { maxMessageBytes, maxMessageValues } = this.#requests.limits
    const countMax = Math.min(QUERIES_MAX, (maxMessageValues - REQUEST_VALUES) / QUERY_VALUES)
    const batch: Pending[] = []
    let room = Math.min(REQUEST_BYTES_MAX, maxMessageBytes / 2)
    for (const pending of this.#queue) {
      const { query } = pending
      room -=
        QUERY_BYTES + 3 * (query.type === 'get' ? query.key : query.prefix + query.first).length
      if (batch.length > 0 && (room < 0 || batch.length + 1 > countMax)) break
      batch.push(pending)
    }
    if (batch.length === this.#queue.size) this.#queue.clear()
    else for (const pending of batch) this.#queue.delete(pending)
    return batch
  }

  /** Sends a batch until each of its subscribers has an answer or has unsubscribed. */
  #start(batch: Batch): void {
    this.#inFlight++
    const work = of(batch)
      .pipe(expand((rest) => this.#send(rest), 1))
      .subscribe()
    let open = batch.length
    const onEnded = (): void => {
      if (--open > 0) return
      work.unsubscribe()
      this.#inFlight--
      this.#schedule()
    }
    for (const pending of batch) {
      if (pending.subscriber.closed) onEnded()
      else pending.onEnded = onEnded
    }
  }

  /**
   * Sends a batch, and emits what remains to be sent: the queries whose answers did not fit, or
   * both halves of the batch after an error that a single query can cause.
   */
  #send(batch: Batch): Observable<Batch> {
    if (batch.length === 0) return EMPTY
    const queries = batch.map(({ query }) => query)
    return this.#requests.ask({ type: 'read', mode: this.#mode, queries }, this.#target).pipe(
      map((reply) => {
        const count = reply.packed.read?.length ?? 0
        if (count === 0)
          throw new ClusterError('REPLY_INVALID', `member ${reply.pid} sent an empty reply`)
        batch.slice(0, count).forEach(({ subscriber, project }, at) => {
          try {
            if (!subscriber.closed) subscriber.next(project([reply, at]))
          } catch (error) {
            subscriber.error(error)
          }
          subscriber.complete()
        })
        return batch.slice(count)
      }),
      catchError((error: unknown) => {
        const half = batch.length >> 1
        if (half > 0 && isErrorOfPart(error)) return of(batch.slice(0, half), batch.slice(half))
        for (const { subscriber } of batch) subscriber.error(error)
        return EMPTY
      }),
    )
  }
}
