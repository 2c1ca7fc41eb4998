/**
 * Schedules the senders that were deferred because they used up a task's time slice.
 *
 * They take turns, least used time first, with one turn per event loop iteration (start-time fair
 * queueing: Goyal, Vin and Cheng, 1996). All other senders are served as soon as their frames are
 * read.
 */
import type { InboundSession, PidBuffer } from '../protocol/session/inbound-session.ts'
import type { PendingBatch } from './pending-batch.ts'
import { RingQueue } from '../../common/base/ring-queue.ts'

/** A sender that was deferred by the time slice or its rate limit, with its queued batches. */
export interface WaitingSender {
  readonly batches: RingQueue<PendingBatch>
  /**
   * The sender's virtual finish time in fair queueing: `#virtualMs` when it was added, plus its
   * processing time since.
   */
  usedMs: number
  /** When its rate limit allows the next message. */
  readyMs: number
}

/**
 * How many more turns to keep the senders after their last batch, because more of their frames may
 * still be unread.
 */
const IDLE_TURNS = 2

/** A fair queue of the senders that have used up their time slice. */
export class WaitingSenders {
  /**
   * Keyed by the per-pid `PidBuffer`, not by session, because a sender may open a new session while
   * its old entries are queued.
   */
  readonly #senders = new Map<PidBuffer, WaitingSender>()
  /**
   * The virtual time of the fair queue: the `usedMs` that the last served sender had before its
   * turn. Time used by senders outside the queue also advances it.
   */
  #virtualMs = 0
  #idleTurns = 0

  get isEmpty(): boolean {
    return this.#senders.size === 0
  }

  find(session: InboundSession): WaitingSender | undefined {
    return this.#senders.get(session.ofPid)
  }

  /** Adds a session's sender to the queue, unless it is there already, and returns it. */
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
   * Begins a turn, and removes the senders that no longer need to wait.
   *
   * @param nowMs the current time
   * @param othersMs the processing time used by senders outside this queue since the last turn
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
    // Skip this turn in favour of the senders outside this queue, which have used less time and may
    // have more work.
    this.#virtualMs += othersMs
    return false
  }

  /**
   * Returns the sender with the least used time, among those that have batches and are within their
   * rate limit.
   */
  next(nowMs: number): WaitingSender | undefined {
    let least: WaitingSender | undefined
    for (const sender of this.#senders.values()) {
      if (sender.batches.length === 0 || sender.readyMs > nowMs) continue
      if (sender.usedMs <= this.#virtualMs) return sender
      if (least === undefined || sender.usedMs < least.usedMs) least = sender
    }
    return least
  }

  /**
   * Returns how long until the rate limit lets some sender continue; 0 if one can now, or none has
   * batches.
   */
  delayMs(nowMs: number): number {
    let readyMs = Infinity
    for (const sender of this.#senders.values()) {
      if (sender.batches.length > 0) readyMs = Math.min(readyMs, sender.readyMs)
    }
    return readyMs === Infinity ? 0 : Math.max(0, Math.ceil(readyMs - nowMs))
  }

  /** Charges `ms` of processing time to a sender, and advances the virtual time. */
  charge(sender: WaitingSender, ms: number): void {
    this.#virtualMs = Math.max(this.#virtualMs, sender.usedMs)
    sender.usedMs += ms
  }

  queues(): RingQueue<PendingBatch>[] {
    return Array.from(this.#senders.values(), ({ batches }) => batches)
  }

  clear(): void {
    this.#senders.clear()
    this.#virtualMs = 0
    this.#idleTurns = 0
  }
}
