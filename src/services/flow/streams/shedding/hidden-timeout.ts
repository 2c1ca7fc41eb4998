/**
 * Detects a timeout that the library cannot see, such as RxJS's `timeout`, from the ages of calls.
 *
 * Callers with a timeout all unsubscribe at the same age, and no call is answered later than that.
 * `switchMap` on a steady source also unsubscribes at one age, but the calls that it keeps are
 * answered later.
 */
import { SAME_AGE } from './shedding.ts'

/**
 * How many calls must be unsubscribed at the same age before a timeout is assumed. A value of 32 is
 * too low: one of 1,000 `switchMap` workloads in `bench -- shedding` then loses a call.
 */
const DEPARTURES = 48

/** Tracks the ages at which calls to one service are unsubscribed. */
export class HiddenTimeout {
  /**
   * The suspected timeout: the highest age at unsubscription. Restarts when a call is answered
   * later.
   */
  #ageMs = 0
  /** The number of unsubscriptions at about `#ageMs`, minus the number at lower ages. */
  #lead = 0

  /** Records an unsubscription. @returns whether its age matches a detected timeout */
  left(ageMs: number): boolean {
    if (this.#lead === 0 || this.#ageMs < (1 - SAME_AGE) * ageMs) {
      this.#lead = 0
      this.#ageMs = ageMs
    }
    const isSame = ageMs >= (1 - SAME_AGE) * this.#ageMs
    this.#lead = Math.min(this.#lead + (isSame ? 1 : -1), 2 * DEPARTURES)
    this.#ageMs = Math.max(this.#ageMs, ageMs)
    return isSame && this.#lead >= DEPARTURES
  }

  answered(ageMs: number): void {
    if (ageMs > this.#ageMs) this.#lead = 0
  }
}
