/** Bounds how many tasks of one kind run at once in a transport. */

/** Slots for tasks. Those that find none free wait in order. */
export class Slots {
  #free: number
  readonly #waiting = new Set<() => void>()

  constructor(count: number) {
    this.#free = count
  }

  /** Calls `start` when it has a slot: at once, or later. */
  request(start: () => void): void {
    if (this.#free === 0) {
      this.#waiting.add(start)
      return
    }
    this.#free--
    start()
  }

  /** Returns whether `start` was waiting: it is then never called. */
  cancel(start: () => void): boolean {
    return this.#waiting.delete(start)
  }

  /** Gives a slot back, to the one that waits longest. */
  release(): void {
    const [next] = this.#waiting
    if (next === undefined) {
      this.#free++
      return
    }
    this.#waiting.delete(next)
    next()
  }
}
