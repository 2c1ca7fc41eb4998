/**
 * The timers of one store handle's leases.
 *
 * Commands from the same task go to the leader in one request. With a timer each, every renewal
 * would be a separate request, and a few thousand per second overload both the client and the
 * members. Renewals that are due at about the same time therefore share a timer. It fires when the
 * earliest is due, so batching never delays a renewal.
 */
import { type SchedulerLike, type Unsubscribable, asyncScheduler } from 'rxjs'
import { Deadlines } from '../../../../common/runtime/deadlines.ts'
import { defaultScheduler } from '../../../../common/runtime/system.ts'
import { scheduleAfter } from '../../../../common/ports/long-timer.ts'

/**
 * How early a renewal may be sent to join a batch. This is 1% of a job's default `ttlMs`, and keeps
 * renewals to about 20 requests per second.
 */
const SLOT_MS = 50

interface Batch {
  readonly dueMs: number
  readonly renewals: Set<() => void>
  readonly timer: Unsubscribable
}

/** Schedules the renewals and expiries of leases. */
export class LeaseTimers {
  readonly #scheduler: SchedulerLike
  readonly #deadlines = new Deadlines()
  /** The batch that new renewals join, keyed by time slot. */
  readonly #batches = new Map<number, Batch>()

  constructor(scheduler: SchedulerLike) {
    this.#scheduler = scheduler
  }

  now(): number {
    // Avoid `asyncScheduler`'s wall clock, because a clock jump would end a healthy lease.
    return (this.#scheduler === asyncScheduler ? defaultScheduler : this.#scheduler).now()
  }

  after(delayMs: number, work: () => void): Unsubscribable {
    return this.#deadlines.after(this.#scheduler, delayMs, work)
  }

  /** Runs `renew` at `atMs`, or slightly earlier in a batch with other renewals. */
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
