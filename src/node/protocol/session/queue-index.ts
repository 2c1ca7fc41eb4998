/**
 * An index that finds a given item, or the expired items, in a long queue without a scan. New items
 * are indexed lazily, so a queue that keeps moving pays almost nothing.
 *
 * An item's *offset* is relative to the front of the queue. Its *position* is absolute, and does
 * not change when the front moves.
 */

export interface Expiring {
  readonly expiresAtMs: number
}

/** The view of the queue that the index needs. */
export interface IndexedQueue {
  /** The offset just past the last item. */
  readonly queueEnd: number
  queuedAt(offset: number): Expiring | undefined
}

/** Indexes a queue's items by identity and by expiry time. */
export class QueueIndex {
  readonly #queue: IndexedQueue
  readonly #capacity: number
  /** The position of each item. The map is weak, because items are never deleted from it. */
  readonly #positions = new WeakMap<Expiring, number>()
  /**
   * A tournament tree of expiry times: node `n` holds the minimum of nodes `2n` and `2n + 1`. The
   * leaves form a ring indexed by position, with `Infinity` in unused slots.
   */
  readonly #times: Float64Array
  /** The position of offset 0. */
  #front = 0
  /** The positions up to which the queue has been indexed in `#positions` and `#times`. */
  #positionsEnd = 0
  #timesEnd = 0

  constructor(queue: IndexedQueue) {
    this.#queue = queue
    this.#capacity = 2 ** Math.ceil(Math.log2(queue.queueEnd))
    this.#times = new Float64Array(2 * this.#capacity).fill(Infinity)
  }

  /** Whether the queue has outgrown the tree. If so, the index must not be queried. */
  get isOutgrown(): boolean {
    return this.#queue.queueEnd > this.#capacity
  }

  /** The earliest expiry time in the queue. */
  get earliestMs(): number {
    const end = this.#front + this.#queue.queueEnd
    for (let position = Math.max(this.#timesEnd, this.#front); position < end; position++)
      this.#setTime(position, this.#queue.queuedAt(position - this.#front)?.expiresAtMs ?? Infinity)
    this.#timesEnd = end
    return this.#timeOf(1)
  }

  /** Removes an item from the index. @returns `[offset]`, or `[]` if the item is not queued */
  take(item: Expiring): number[] {
    let offset = (this.#positions.get(item) ?? -Infinity) - this.#front
    while (offset < 0 || this.#queue.queuedAt(offset) !== item) {
      offset = Math.max(0, this.#positionsEnd - this.#front)
      if (offset >= this.#queue.queueEnd) return []
      const next = this.#queue.queuedAt(offset)
      if (next !== undefined) this.#positions.set(next, this.#front + offset)
      this.#positionsEnd = this.#front + offset + 1
    }
    this.#setTime(this.#front + offset, Infinity)
    return [offset]
  }

  /** Removes the expired items from the index. @returns their offsets, ascending */
  takeExpired(nowMs: number): number[] {
    const offsets: number[] = []
    for (let timeMs = this.earliestMs; timeMs <= nowMs; timeMs = this.#timeOf(1)) {
      let node = 1
      while (node < this.#capacity) node = 2 * node + (this.#timeOf(2 * node) === timeMs ? 0 : 1)
      const offset = (node - this.#front) & (this.#capacity - 1)
      this.#setTime(this.#front + offset, Infinity)
      offsets.push(offset)
    }
    return offsets.sort((one, other) => one - other)
  }

  /** Updates the index after the first slot has left the queue. */
  advance(): void {
    this.#setTime(this.#front++, Infinity)
  }

  /** Removes the item at `offset` from the index. */
  remove(offset: number): void {
    if (this.#front + offset < this.#timesEnd) this.#setTime(this.#front + offset, Infinity)
  }

  #timeOf(node: number): number {
    return this.#times[node] as number
  }

  #setTime(position: number, timeMs: number): void {
    const leaf = this.#capacity + (position & (this.#capacity - 1))
    for (let node = leaf; node > 0 && this.#timeOf(node) !== timeMs; node >>= 1) {
      this.#times[node] = timeMs
      timeMs = Math.min(timeMs, this.#timeOf(node ^ 1))
    }
  }
}
