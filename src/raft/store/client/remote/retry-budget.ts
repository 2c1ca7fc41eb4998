/**
 * Limits how many writes a client retries during a long outage. Thousands may be waiting, such as
 * the grants for lost leases, and retrying all of them after every pause would saturate the thread.
 * A few retries are enough to detect that the group is back. The other writes then lose one round
 * trip.
 */
import { Observable, type SchedulerLike, type Subscriber, type Subscription, timer } from 'rxjs'
import { COMMAND_OFFSET } from '../../../consensus/log/command.ts'
import { ENTRY_KIND, visitEntries } from '../../../consensus/log/entries.ts'
import type { StoreCommand } from '../../state/store-command.ts'
import { decodeValue } from '../../state/stored-value.ts'

/**
 * How long an outage must last before the budget applies: a few elections, and the usual call
 * timeout.
 */
const LONG_MS = 5_000
/** Retries allowed per period. With three members, they use about 5% of a core. */
const RETRIES_PER_PERIOD = 32
/** Retries allowed after each served write. A new client sends as many before its first result. */
const RETRIES_PER_ANSWER = 512
/**
 * Upper bound for the size of a `renew` command. Larger commands need not be decoded to look for
 * one.
 */
const RENEWAL_BYTES_MAX = 128

/** Hands out permits for retries, and queues the retries that exceed the budget. */
export class RetryBudget {
  readonly #scheduler: SchedulerLike
  readonly #periodMs: number
  /** The retries that wait for a permit, oldest first. */
  readonly #waiting = new Set<Subscriber<void>>()
  /**
   * When the current outage began: the send time of the first write that needed a retry since the
   * last success.
   */
  #outageSinceMs: number | undefined
  #left = 0
  #periodEndMs = -Infinity
  /** The timer that refills the budget. It runs only while a retry is waiting. */
  #refills: Subscription | undefined

  constructor(scheduler: SchedulerLike, periodMs: number) {
    this.#scheduler = scheduler
    this.#periodMs = periodMs
  }

  /**
   * Emits once, when a block (a batch of commands) may be retried.
   * @param sinceMs when the block was first sent
   */
  permitFor(block: Uint8Array, sinceMs: number): Observable<void> {
    return new Observable((subscriber) => {
      const nowMs = this.#scheduler.now()
      this.#outageSinceMs ??= sinceMs
      // Never delay a renewal, because its lease may not have a round trip to spare.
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
