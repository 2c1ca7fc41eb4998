/** Measures a path, so that no more is put on it than it carries in about a second. */

const DECAY_MS = 1_000

/** A sum that decays: at a steady rate, it is the bytes of one second. */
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
