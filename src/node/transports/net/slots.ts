/** Bounds how many tasks of one kind run at once in a transport. */

/** A counting semaphore. Tasks that find no free slot wait in FIFO order. */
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

  /**
   * Withdraws a waiting request, so that `start` is never called. Returns false if it was not
   * waiting.
   */
  cancel(start: () => void): boolean {
    return this.#waiting.delete(start)
  }

  /** Releases a slot, and passes it to the task that has waited longest. */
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
