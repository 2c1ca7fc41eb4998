/** Schedules an inbox's received batches fairly among their senders. */
import {
  type ThreadEnvironment,
  type ThreadShare,
  threadShareOf,
} from '../../common/ports/facilities/thread-share.ts'
import type { Subscription } from 'rxjs'
import type { InboundSession } from '../protocol/session/inbound-session.ts'
import type { PendingBatch } from './pending-batch.ts'
import { RingQueue } from '../../common/base/ring-queue.ts'
import { TimeSlice } from './time-slice.ts'
import { type WaitingSender, WaitingSenders } from './waiting-senders.ts'

/**
 * If no other sender has been served for this long, deferred senders are served at once, without
 * waiting for their turn.
 */
const ALONE_MS = 1_000

/**
 * Tracks the sender that was served last. A node's inboxes share it, so that a sender does not
 * count as the only one while another channel has traffic.
 */
export class LastServed {
  session: InboundSession | undefined
  /** When the inbox last switched from one sender's session to another. */
  othersSeenMs = -Infinity
}

/**
 * Returns batches in arrival order, for one time slice per task. A sender that uses up this time is
 * deferred to later turns of the event loop, so that other senders' frames are still read and
 * processed at once. It is not deferred while it is the only sender. A sender that exceeds its rate
 * limit waits until the limit allows more.
 *
 * The calls in each task are:
 *
 *     start  (next  taken)…  finish
 */
export class FairQueue {
  readonly #environment: ThreadEnvironment
  readonly #thread: ThreadShare
  readonly #onTurn: () => void
  /** The time budget of the current task. */
  readonly slice: TimeSlice
  /** The batches in arrival order, except those of the senders in `#waiting`. */
  readonly #arrived = new RingQueue<PendingBatch>()
  readonly #waiting = new WaitingSenders()
  #turnScheduled = false
  #turnAskedMs = Infinity
  /** The timer for the next turn, used when all waiting senders are rate-limited. */
  #timer: Subscription | undefined
  #timerMs = Infinity
  #isTurnDue = false
  /** Whether the senders in `#waiting` may be served in the current task. */
  #mayServeWaiting = false
  #served: WaitingSender | undefined
  #servedFromMs = 0
  /** The processing time used by other senders since the last turn of the waiting senders. */
  #othersMs = 0
  readonly #last: LastServed

  /** @param onTurn called in a later task, to continue taking batches */
  constructor(environment: ThreadEnvironment, onTurn: () => void, last = new LastServed()) {
    this.#last = last
    this.#environment = environment
    this.#thread = threadShareOf(environment)
    this.#onTurn = onTurn
    this.slice = new TimeSlice(environment)
  }

  /** Whether no batch is queued. A batch without remaining entries still counts. */
  get isEmpty(): boolean {
    return this.#arrived.length === 0 && this.#waiting.isEmpty
  }

  /** Whether a call to `onTurn` is scheduled. */
  get hasTurnAhead(): boolean {
    return this.#turnScheduled || this.#timerMs < Infinity
  }

  push(batch: PendingBatch): void {
    const sender = this.#waiting.isEmpty ? undefined : this.#waiting.find(batch.session)
    const batches = sender?.batches ?? this.#arrived
    batches.push(batch)
  }

  /** Starts the time slice of the current task. */
  start(): void {
    const { slice } = this
    this.#thread.enter()
    const isTurnDue = this.#isTurnDue
    slice.start(isTurnDue ? this.#turnAskedMs : Infinity)
    if (isTurnDue) this.#turnAskedMs = Infinity
    this.#isTurnDue = false
    if (this.#waiting.isEmpty) this.#othersMs = 0
    this.#mayServeWaiting = slice.startMs - this.#last.othersSeenMs >= ALONE_MS
    if (isTurnDue && this.#waiting.beginTurn(slice.startMs, this.#othersMs))
      this.#mayServeWaiting = true
    if (isTurnDue) this.#othersMs = 0
  }

  /** Returns the next batch to process; undefined if the current task must stop. */
  next(): PendingBatch | undefined {
    const batch = this.slice.isOver ? undefined : (this.#arrived.at(0) ?? this.#nextWaiting())
    if (batch !== undefined && batch.session !== this.#last.session) {
      this.#last.session = batch.session
      this.#last.othersSeenMs = this.slice.startMs
    }
    return batch
  }

  #nextWaiting(): PendingBatch | undefined {
    if (!this.#mayServeWaiting) return undefined
    const { nowMs } = this.slice
    const served = this.#served
    if (served === undefined || served.batches.length === 0 || served.readyMs > nowMs) {
      this.#chargeServed()
      this.#served = this.#waiting.next(nowMs)
    }
    return this.#served?.batches.at(0)
  }

  /**
   * Updates the queue after a batch from `next` was processed. Removes the batch if it is empty,
   * and defers its sender if the time slice or its rate limit is used up.
   *
   * @param readyMs when the sender's rate limit next allows a message
   */
  taken(batch: PendingBatch, readyMs: number): void {
    const isArrived = this.#arrived.at(0) === batch
    if (batch.remaining === 0) {
      if (isArrived) this.#arrived.shift()
      else this.#served?.batches.shift()
    }
    const isLimited = readyMs > this.slice.nowMs
    if (isArrived && (this.slice.isOver || isLimited)) this.#letWait(batch)
    const sender = isLimited ? this.#waiting.find(batch.session) : undefined
    if (sender !== undefined) sender.readyMs = readyMs
  }

  /**
   * Ends the time slice, and schedules another turn if work may remain.
   *
   * @param isPaused whether the inbox is paused, in which case nothing is scheduled
   */
  finish(isPaused: boolean): void {
    if (this.#mayServeWaiting) this.#chargeServed()
    // Skip an exhausted slice, because `#letWait` has already charged it to its sender.
    else if (!this.slice.isOver) this.#othersMs += this.slice.usedMs
    this.#mayServeWaiting = false
    this.#servedFromMs = 0
    if (isPaused || (!this.slice.isOver && this.#waiting.isEmpty)) return
    const { nowMs } = this.slice
    const delayMs = this.slice.isOver ? 0 : this.#waiting.delayMs(nowMs)
    if (delayMs === 0) this.#scheduleTurn()
    else this.#delayTurn(nowMs, delayMs)
  }

  /** Returns all batch queues. A session's batches are all in one queue, in order. */
  queues(): readonly RingQueue<PendingBatch>[] {
    return [this.#arrived, ...this.#waiting.queues()]
  }

  clear(): void {
    this.#timer?.unsubscribe()
    this.#last.session = undefined
    this.#arrived.drain()
    this.#waiting.clear()
  }

  /**
   * Charges a batch's sender for the time slice, and moves it to `#waiting`, along with all other
   * senders that have queued batches.
   */
  #letWait({ session }: PendingBatch): void {
    this.#waiting.charge(this.#waiting.add(session), this.slice.usedMs)
    for (const batch of this.#arrived.drain()) this.#waiting.add(batch.session).batches.push(batch)
  }

  #chargeServed(): void {
    if (this.#served === undefined) return
    this.slice.readClock()
    this.#waiting.charge(this.#served, this.slice.usedMs - this.#servedFromMs)
    this.#servedFromMs = this.slice.usedMs
    this.#served = undefined
  }

  #scheduleTurn(): void {
    if (this.#turnScheduled) return
    this.#turnScheduled = true
    this.#turnAskedMs = this.slice.nowMs
    this.#thread.defer(() => {
      this.#turnScheduled = false
      this.#turn()
    })
  }

  #delayTurn(nowMs: number, delayMs: number): void {
    if (this.#timerMs <= nowMs + delayMs) return
    this.#timer?.unsubscribe()
    this.#timerMs = nowMs + delayMs
    this.#timer = this.#environment.scheduler.schedule(() => {
      this.#timerMs = Infinity
      this.#turn()
    }, delayMs)
  }

  #turn(): void {
    this.#isTurnDue = true
    this.#onTurn()
  }
}
