/**
 * Measures recent throughput, so that about one second's worth of data at most is put in flight.
 */

const DECAY_MS = 1_000

/** An exponentially decaying byte count. At a steady rate, it equals the bytes per second. */
export class RecentBytes {
  #bytes = 0
  #atMs = 0

  /** @returns the new sum */
  add(bytes: number, nowMs: number): number {
    this.#bytes = this.#bytes * Math.exp((this.#atMs - nowMs) / DECAY_MS) + bytes
    this.#atMs = nowMs
    return Math.floor(this.#bytes)
  }
}
