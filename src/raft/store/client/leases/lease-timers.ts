/**
 * The timers of one store handle's leases.
 *
 * The commands of one task go to the leader in one request. A renewal with a timer of its own would
 * be a task, and so a request, of its own: a few thousand per second swamp client and members alike.
 * Renewals that are due at about the same time therefore share a timer. It fires when the first of
 * them is due, so no renewal waits for its batch, whatever its `ttlMs`.
 */
import { type SchedulerLike, type Unsubscribable, asyncScheduler } from 'rxjs'
import { Deadlines } from '../../../../common/runtime/deadlines.ts'
import { defaultScheduler } from '../../../../common/runtime/system.ts'
import { scheduleAfter } from '../../../../common/ports/long-timer.ts'

/** How early a renewal may be: 1% of a job's `ttlMs`, for at most 20 requests per second. */
const SLOT_MS = 50

interface Batch {
  readonly dueMs: number
  readonly renewals: Set<() => void>
  readonly timer: Unsubscribable
}

/** Times the renewals and the ends of leases. */
export class LeaseTimers {
  readonly #scheduler: SchedulerLike
  readonly #deadlines = new Deadlines()
  /** The batch that later renewals of each slot of time join. */
  readonly #batches = new Map<number, Batch>()

  constructor(scheduler: SchedulerLike) {
    this.#scheduler = scheduler
  }

  now(): number {
    // `asyncScheduler` reads the wall clock, a step of which would end a healthy lease.
    return (this.#scheduler === asyncScheduler ? defaultScheduler : this.#scheduler).now()
  }

  /** Runs work after a delay that begins now. */
  after(delayMs: number, work: () => void): Unsubscribable {
    return this.#deadlines.after(this.#scheduler, delayMs, work)
  }

  /** Runs a renewal at a time, or a little earlier together with others. */
  renewAt(atMs: number, renew: () => void): Unsubscribable {
    const nowMs = this.now()
    const dueMs = Math.max(atMs, nowMs)
    const slot = Math.floor(dueMs / SLOT_MS)
    const open = this.#batches.get(slot)
    const batch =
      open !== undefined && open.dueMs <= dueMs ? open : this.#begin(slot, dueMs, dueMs - nowMs)
    batch.renewals.add(renew)
    return {
      unsubscribe: () => {
        if (batch.renewals.delete(renew) && batch.renewals.size === 0) this.#end(slot, batch)
      },
    }
  }

  #begin(slot: number, dueMs: number, delayMs: number): Batch {
    const fire = (): void => {
      this.#end(slot, batch)
      for (const renew of batch.renewals) renew()
    }
    const timer = scheduleAfter(this.#scheduler, fire, delayMs)
    const batch: Batch = { dueMs, renewals: new Set(), timer }
    this.#batches.set(slot, batch)
    return batch
  }

  #end(slot: number, batch: Batch): void {
    batch.timer.unsubscribe()
    if (this.#batches.get(slot) === batch) this.#batches.delete(slot)
  }
}
