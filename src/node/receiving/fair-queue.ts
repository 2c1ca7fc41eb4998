/** The batches that an inbox has to take, and whose turn it is. */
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

/** Waiting senders are served at once after this long without any other. */
const ALONE_MS = 1_000

/** Shared by the inboxes of a node: a sender is not alone while another channel has traffic. */
export class LastServed {
  session: InboundSession | undefined
  /** When another session than this one was served last. */
  othersSeenMs = -Infinity
}

/**
 * Gives the batches in the order of their arrival, for up to `TASK_MS_MAX` per task. A sender that
 * has used this time waits for a turn, so that the frames of all others are still read and taken
 * at once. While there are no others, it is served at once, too. A sender that has used up its rate
 * waits until the rate allows more.
 *
 *     start  (next  taken)…  finish
 */
export class FairQueue {
  readonly #environment: ThreadEnvironment
  readonly #thread: ThreadShare
  readonly #onTurn: () => void
  /** The time that is left in the present task. */
  readonly slice: TimeSlice
  /** In the order of their arrival, without those of waiting senders. */
  readonly #arrived = new RingQueue<PendingBatch>()
  readonly #waiting = new WaitingSenders()
  #turnScheduled = false
  #turnAskedMs = Infinity
  /** The turn of senders that all wait for their rates. */
  #timer: Subscription | undefined
  #timerMs = Infinity
  #isTurnDue = false
  /** Whether waiting senders may be served in the present task. */
  #mayServeWaiting = false
  #served: WaitingSender | undefined
  #servedFromMs = 0
  /** What senders that do not wait have used since the last turn of those that do. */
  #othersMs = 0
  readonly #last: LastServed

  /** @param onTurn called in a later task: it must take what may be taken then */
  constructor(environment: ThreadEnvironment, onTurn: () => void, last = new LastServed()) {
    this.#last = last
    this.#environment = environment
    this.#thread = threadShareOf(environment)
    this.#onTurn = onTurn
    this.slice = new TimeSlice(environment)
  }

  /** Whether no batch is left, not even an empty one. */
  get isEmpty(): boolean {
    return this.#arrived.length === 0 && this.#waiting.isEmpty
  }

  /** Whether `onTurn` will be called. */
  get hasTurnAhead(): boolean {
    return this.#turnScheduled || this.#timerMs < Infinity
  }

  push(batch: PendingBatch): void {
    const sender = this.#waiting.isEmpty ? undefined : this.#waiting.find(batch.session)
    const batches = sender?.batches ?? this.#arrived
    batches.push(batch)
  }

  /** Starts the time of a task. */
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

  /** Returns the batch to take from; undefined if the present task must take no more. */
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
   * Removes a batch of `next` if all of it was taken.
   *
   * @param readyMs from when on the rate of its sender allows more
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

  /** Ends the time of a task. @param isPaused whether nothing may be taken until further notice */
  finish(isPaused: boolean): void {
    if (this.#mayServeWaiting) this.#chargeServed()
    // Who has used up the time was charged for it.
    else if (!this.slice.isOver) this.#othersMs += this.slice.usedMs
    this.#mayServeWaiting = false
    this.#servedFromMs = 0
    if (isPaused || (!this.slice.isOver && this.#waiting.isEmpty)) return
    const { nowMs } = this.slice
    const delayMs = this.slice.isOver ? 0 : this.#waiting.delayMs(nowMs)
    if (delayMs === 0) this.#scheduleTurn()
    else this.#delayTurn(nowMs, delayMs)
  }

  /** Returns the queues: all batches of a session are in the same one, in order. */
  queues(): readonly RingQueue<PendingBatch>[] {
    return [this.#arrived, ...this.#waiting.queues()]
  }

  clear(): void {
    this.#timer?.unsubscribe()
    this.#last.session = undefined
    this.#arrived.drain()
    this.#waiting.clear()
  }

  /** Lets the sender of a batch wait, and all others whose batches have arrived. */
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
