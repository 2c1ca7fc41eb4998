/**
 * The senders whose batches wait, because they have used up the time of a task.
 *
 * They take turns by the time that they have used (start-time fair queueing: Goyal, Vin and Cheng,
 * 1996), one turn per iteration of the event loop. All other senders are served as soon as their
 * frames are read.
 */
import type { InboundSession, PidBuffer } from '../protocol/session/inbound-session.ts'
import type { PendingBatch } from './pending-batch.ts'
import { RingQueue } from '../../common/base/ring-queue.ts'

/** A sender that has used up its time or its rate, and its batches. */
export interface WaitingSender {
  readonly batches: RingQueue<PendingBatch>
  /** On the clock of `virtualMs`: when the sender would have finished if it shared its time. */
  usedMs: number
  /** From when on its rate allows the next message. */
  readyMs: number
}

/** Further turns after the last batch: until then more frames may be unread. */
const IDLE_TURNS = 2

/** The senders that have used up their time. */
export class WaitingSenders {
  /** By pid: a sender may open another session while entries of the former one wait. */
  readonly #senders = new Map<PidBuffer, WaitingSender>()
  /** The `usedMs` of the sender that was served last. */
  #virtualMs = 0
  #idleTurns = 0

  get isEmpty(): boolean {
    return this.#senders.size === 0
  }

  find(session: InboundSession): WaitingSender | undefined {
    return this.#senders.get(session.ofPid)
  }

  /** Lets a sender wait from now on. */
  add(session: InboundSession): WaitingSender {
    const present = this.#senders.get(session.ofPid)
    if (present !== undefined) return present
    const sender = {
      batches: new RingQueue<PendingBatch>(),
      usedMs: this.#virtualMs,
      readyMs: -Infinity,
    }
    this.#senders.set(session.ofPid, sender)
    return sender
  }

  /**
   * Begins a turn: forgets the senders that do not wait any more.
   *
   * @param nowMs the present time
   * @param othersMs what the other senders have used since the last turn
   * @returns whether a waiting sender may be served
   */
  beginTurn(nowMs: number, othersMs: number): boolean {
    for (const [ofPid, { batches, usedMs }] of this.#senders) {
      if (batches.length === 0 && usedMs <= this.#virtualMs) this.#senders.delete(ofPid)
    }
    const next = this.next(nowMs)
    if (next === undefined) {
      const isIdle = this.delayMs(nowMs) === 0
      if (isIdle && ++this.#idleTurns >= IDLE_TURNS) this.clear()
      return false
    }
    this.#idleTurns = 0
    if (othersMs === 0 || next.usedMs <= this.#virtualMs) return true
    // The others may have more to do, and have used less.
    this.#virtualMs += othersMs
    return false
  }

  /** Returns the sender that has used the least time, of those that may be served. */
  next(nowMs: number): WaitingSender | undefined {
    let least: WaitingSender | undefined
    for (const sender of this.#senders.values()) {
      if (sender.batches.length === 0 || sender.readyMs > nowMs) continue
      if (sender.usedMs <= this.#virtualMs) return sender
      if (least === undefined || sender.usedMs < least.usedMs) least = sender
    }
    return least
  }

  /** Returns how long all that wait have to wait for their rates; 0 where one need not. */
  delayMs(nowMs: number): number {
    let readyMs = Infinity
    for (const sender of this.#senders.values()) {
      if (sender.batches.length > 0) readyMs = Math.min(readyMs, sender.readyMs)
    }
    return readyMs === Infinity ? 0 : Math.max(0, Math.ceil(readyMs - nowMs))
  }

  /** Charges a sender for a turn. */
  charge(sender: WaitingSender, ms: number): void {
    this.#virtualMs = Math.max(this.#virtualMs, sender.usedMs)
    sender.usedMs += ms
  }

  /** Returns the batches of every sender. */
  queues(): RingQueue<PendingBatch>[] {
    return Array.from(this.#senders.values(), ({ batches }) => batches)
  }

  clear(): void {
    this.#senders.clear()
    this.#virtualMs = 0
    this.#idleTurns = 0
  }
}
