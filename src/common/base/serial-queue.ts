/** A queue that prevents re-entrant calls. */

/**
 * Processes one item at a time, in the order in which `run` was called.
 *
 * If `work` throws, the remaining items are still processed, and `run` then rethrows the first
 * error. Otherwise an item left in the queue would run after a later one.
 */
export class SerialQueue<T, Context> {
  readonly #context: Context
  readonly #work: (item: T, context: Context) => void
  #queue: T[] | undefined = undefined
  #running = false

  /** @param context passed to `work`, so that half a million queues share one function */
  constructor(work: (item: T, context: Context) => void, context: Context) {
    this.#work = work
    this.#context = context
  }

  /** Processes the item now. In a re-entrant call, queues it behind the earlier items. */
  run(item: T): void {
    if (this.#running) {
      this.#queue ??= []
      this.#queue.push(item)
      return
    }
    this.#running = true
    const work = this.#work
    let thrown: { readonly error: unknown } | undefined
    try {
      work(item, this.#context)
    } catch (error) {
      thrown = { error }
    }
    while (this.#queue !== undefined && this.#queue.length > 0) {
      try {
        work(this.#queue.shift() as T, this.#context)
      } catch (error) {
        thrown ??= { error }
      }
    }
    this.#running = false
    if (thrown !== undefined) throw thrown.error
  }
}
