/**
 * Recognises a timeout that the library cannot see, such as that of RxJS, by the ages of the calls.
 *
 * Callers with a timeout all leave at one age, and no call is answered later. Callers that change
 * their minds may leave at one age too, as `switchMap` does behind a steady source, but the calls
 * that they keep grow older.
 */
import { SAME_AGE } from './shedding.ts'

/** With 32, one of 1,000 `switchMap` workloads of `bench -- shedding` loses a call. */
const DEPARTURES = 48

/** The ages at which the callers of one service have left. */
export class HiddenTimeout {
  /** The greatest of them since a call was answered later. */
  #ageMs = 0
  /** How many more callers have left at about that age than before it. */
  #lead = 0

  /** @returns whether this is the age of a timeout */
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
