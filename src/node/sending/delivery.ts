/**
 * Tracks one `deliver` call to one receiver: the envelope, and the subscribers that wait for its
 * receipt.
 */
import type { DeadEntry, Entry } from '../protocol/session/entries.ts'
import {
  EMPTY,
  Observable,
  type Subscriber,
  catchError,
  concat,
  defer,
  merge,
  throwError,
} from 'rxjs'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { DeadLetter } from '../../common/model/dead-letter.ts'
import type { EncodedEnvelope } from './envelope-encoder.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { MsgId, Receipt } from '../../common/model/envelope.ts'
import { EMPTY_LIST, append } from '../../common/base/list.ts'
import type { LateEnds } from '../../common/ports/late-ends.ts'
import { type Context, contextForOneRun } from '../../common/runtime/subscriber-context.ts'

/** The send queue that a `Delivery` puts its envelope into. */
export interface DeliveryQueue {
  /**
   * Set once the node is closing and the queue refuses all envelopes. New subscriptions are then
   * ended through this object, which keeps `repeat` from looping endlessly.
   */
  readonly late: LateEnds | undefined
  /**
   * Queues a delivery's envelope. May call `delivery.failed` synchronously.
   *
   * @returns the queue entry; undefined if the envelope was not queued
   */
  sendDelivery(delivery: Delivery): Entry | undefined
  /** Cancels a queued entry. @returns false if it was already sent */
  cancelDelivery(delivery: Delivery, entry: Entry): boolean
}

interface Waiter {
  readonly subscriber: Subscriber<Receipt>
  readonly context: Context
}

type Result =
  { readonly type: 'delivered' } | { readonly type: 'unknown'; readonly error: ClusterError }

/**
 * Sends an envelope at the first subscription to `receipts`. Later subscribers share that attempt,
 * or get its final result without another send.
 */
export class Delivery {
  readonly pid: Pid
  readonly encoded: EncodedEnvelope
  readonly receipts: Observable<Receipt> & { msgId?: MsgId }
  readonly #queue: DeliveryQueue
  #subscribers: Waiter[] = EMPTY_LIST
  #entry: Entry | undefined
  #failures = 0
  #result: Result | undefined

  constructor(encoded: EncodedEnvelope, pid: Pid, queue: DeliveryQueue) {
    this.pid = pid
    this.encoded = encoded
    this.#queue = queue
    this.receipts = new Observable((subscriber) => {
      const { late } = queue
      if (late === undefined) return this.#subscribe(subscriber)
      return late.end(() => subscriber.closed || subscriber.add(this.#subscribe(subscriber)))
    })
    this.receipts.msgId = encoded.msgId
  }

  get #receipt(): Receipt {
    return { pid: this.pid, msgId: this.encoded.msgId }
  }

  /** Emits the receipt to all subscribers, once the receiver's inbox has taken the envelope. */
  delivered(): void {
    this.#result = { type: 'delivered' }
    this.#entry = undefined
    for (const { subscriber, context } of this.#takeSubscribers()) {
      context.runInAsyncScope(() => {
        subscriber.next(this.#receipt)
        subscriber.complete()
      })
    }
  }

  /** Fails all subscribers, because the envelope did not arrive or its outcome is unknown. */
  failed({ reason, outcome, detail }: Pick<DeadEntry, 'reason' | 'outcome' | 'detail'>): void {
    this.#entry = undefined
    this.#failures++
    const error = deliveryError(this.#receipt, { reason, outcome, detail })
    // Make the failure final if the envelope may have arrived. Otherwise a new subscription may
    // send it again.
    if (outcome === 'unknown') this.#result = { type: 'unknown', error }
    for (const { subscriber, context } of this.#takeSubscribers()) {
      context.runInAsyncScope(() => subscriber.error(error))
    }
  }

  #subscribe(subscriber: Subscriber<Receipt>): () => void {
    const result = this.#result
    if (result?.type === 'delivered') {
      subscriber.next(this.#receipt)
      subscriber.complete()
    } else if (result?.type === 'unknown') {
      subscriber.error(result.error)
    } else {
      this.#subscribers = append(this.#subscribers, { subscriber, context: contextForOneRun() })
      this.#send()
    }
    return () => this.#unsubscribe(subscriber)
  }

  /**
   * Queues the envelope, unless it is already in flight. The send can fail, and a subscriber can
   * retry it, before `sendDelivery` returns, so the entry is kept only if no failure occurred.
   */
  #send(): void {
    if (this.#entry !== undefined) return
    const failures = this.#failures
    const entry = this.#queue.sendDelivery(this)
    if (entry !== undefined && failures === this.#failures) this.#entry = entry
  }

  #unsubscribe(subscriber: Subscriber<Receipt>): void {
    if (this.#result !== undefined) return
    const others = this.#subscribers.filter((other) => other.subscriber !== subscriber)
    if (others.length === this.#subscribers.length) return
    this.#subscribers = others
    if (this.#subscribers.length > 0) return
    const entry = this.#entry
    if (entry === undefined) return
    // Clear the entry before cancelling: a dead letter handler may resubscribe synchronously, and
    // that must send a new entry.
    this.#entry = undefined
    if (!this.#queue.cancelDelivery(this, entry)) this.#entry = entry
  }

  #takeSubscribers(): Waiter[] {
    const subscribers = this.#subscribers
    this.#subscribers = EMPTY_LIST
    return subscribers
  }
}

/**
 * Merges the receipts of a broadcast, and delays the first error until all have ended, so that one
 * failed receiver does not cancel the others.
 */
export function mergeReceipts(receipts: readonly Observable<Receipt>[]): Observable<Receipt> {
  return defer(() => {
    const errors: unknown[] = []
    const settled = receipts.map((receipt) =>
      receipt.pipe(
        catchError((error: unknown) => {
          errors.push(error)
          return EMPTY
        }),
      ),
    )
    const end = defer(() => (errors.length > 0 ? throwError(() => errors[0]) : EMPTY))
    return concat(merge(...settled), end)
  })
}

function deliveryError(
  { pid, msgId }: Receipt,
  cause: Pick<DeadLetter, 'reason' | 'outcome' | 'detail'>,
): ClusterError {
  const { reason, outcome, detail } = cause
  const text = detail === undefined ? reason : `${reason} (${detail})`
  return outcome === 'unknown'
    ? new ClusterError(
        'DELIVERY_UNKNOWN',
        `envelope ${msgId} to node ${pid} may or may not have arrived: ${text}`,
        { cause },
      )
    : new ClusterError(
        'NOT_DELIVERED',
        `envelope ${msgId} to node ${pid} did not arrive: ${text}`,
        { cause },
      )
}
