/**
 * Limits how many writes of a client go round the members again in a long outage. Thousands may wait,
 * as the grants of lost leases do, and repeating each after every pause would take the whole thread.
 * A few suffice to notice that the group is back. The others then lose a round trip.
 */
import { Observable, type SchedulerLike, type Subscriber, type Subscription, timer } from 'rxjs'
import { COMMAND_OFFSET } from '../../../consensus/log/command.ts'
import { ENTRY_KIND, visitEntries } from '../../../consensus/log/entries.ts'
import type { StoreCommand } from '../../state/store-command.ts'
import { decodeValue } from '../../state/stored-value.ts'

/** An outage is long once it has outlasted a few elections, and the usual timeout of a call. */
const LONG_MS = 5_000
/** The retries in each period. With three members, they take about a twentieth of a core. */
const RETRIES_PER_PERIOD = 32
/** The retries that follow each served write: as many as a new client sends before its first result. */
const RETRIES_PER_ANSWER = 512
/** A renewal has only a few numbers and names, so a larger command need not be decoded. */
const RENEWAL_BYTES_MAX = 128

/** The retries that may begin, and those that wait. */
export class RetryBudget {
  readonly #scheduler: SchedulerLike
  readonly #periodMs: number
  /** The oldest first. */
  readonly #waiting = new Set<Subscriber<void>>()
  /** When the first write was asked that has needed a retry since the last served one. */
  #outageSinceMs: number | undefined
  #left = 0
  #periodEndMs = -Infinity
  /** Runs while a retry waits. */
  #refills: Subscription | undefined

  constructor(scheduler: SchedulerLike, periodMs: number) {
    this.#scheduler = scheduler
    this.#periodMs = periodMs
  }

  /** Emits once, when a block of commands may be repeated. @param sinceMs when it was first sent */
  permitFor(block: Uint8Array, sinceMs: number): Observable<void> {
    return new Observable((subscriber) => {
      const nowMs = this.#scheduler.now()
      this.#outageSinceMs ??= sinceMs
      // A lease may not have a round trip to spare.
      if (nowMs - this.#outageSinceMs < LONG_MS || hasRenewal(block)) return begin(subscriber)
      this.#waiting.add(subscriber)
      subscriber.add(() => {
        this.#waiting.delete(subscriber)
        if (this.#waiting.size === 0) this.#refills?.unsubscribe()
      })
      if (this.#waiting.size > 1) return
      if (nowMs >= this.#periodEndMs) this.#refill()
      else this.#spend()
      if (subscriber.closed) return
      const periods = timer(this.#periodMs, this.#periodMs, this.#scheduler)
      this.#refills = periods.subscribe(() => this.#refill())
    })
  }

  onServed(): void {
    this.#outageSinceMs = undefined
    this.#left = RETRIES_PER_ANSWER
    this.#spend()
  }

  #refill(): void {
    this.#periodEndMs = this.#scheduler.now() + this.#periodMs
    this.#left = RETRIES_PER_PERIOD
    this.#spend()
  }

  #spend(): void {
    for (const subscriber of this.#waiting) {
      if (this.#left === 0) return
      this.#left--
      begin(subscriber)
    }
  }
}

function begin(retry: Subscriber<void>): void {
  retry.next()
  retry.complete()
}

function hasRenewal(block: Uint8Array): boolean {
  let isFound = false
  visitEntries(block, (kind, start, end) => {
    if (isFound || kind !== ENTRY_KIND.command || end - start > RENEWAL_BYTES_MAX) return
    const command = decodeValue(block.subarray(start + COMMAND_OFFSET, end)) as StoreCommand
    isFound = command.type === 'renew'
  })
  return isFound
}
