/**
 * Finds an item of a long queue, or those that have expired, without a scan. The index reads new items
 * only when it is asked, so a queue that keeps moving pays almost nothing for it.
 *
 * An item's *offset* counts from the front of the queue. Its *position* stays while the front moves.
 */

/** An item with the time at which it expires. */
export interface Expiring {
  readonly expiresAtMs: number
}

/** What the index reads of its queue. */
export interface IndexedQueue {
  /** The offset behind the last item. */
  readonly queueEnd: number
  queuedAt(offset: number): Expiring | undefined
}

/** The positions and the expiry times of a queue's items. */
export class QueueIndex {
  readonly #queue: IndexedQueue
  readonly #capacity: number
  /** Weak, because it is not told which items have left. */
  readonly #positions = new WeakMap<Expiring, number>()
  /**
   * A tournament tree: node `n` has the earlier time of the nodes `2n` and `2n + 1`. Its leaves are a
   * ring of positions, and have `Infinity` where no item was read.
   */
  readonly #times: Float64Array
  /** The position of offset 0. */
  #front = 0
  /** The positions up to which `#positions` and `#times` have read the queue. */
  #positionsEnd = 0
  #timesEnd = 0

  constructor(queue: IndexedQueue) {
    this.#queue = queue
    this.#capacity = 2 ** Math.ceil(Math.log2(queue.queueEnd))
    this.#times = new Float64Array(2 * this.#capacity).fill(Infinity)
  }

  /** Whether the queue has become too long for the tree. The index must not be asked then. */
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

  /** Forgets an item. @returns a list with its offset, which is empty if it is not in the queue */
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

  /** Forgets the items that have expired. @returns their offsets, ascending */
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

  /** Notes that the slot at an offset is gone, so that the offsets behind it are lower by one. */
  closeUp(offset: number): void {
    if (offset === 0) return this.#setTime(this.#front++, Infinity)
    const position = this.#front + offset
    this.#positionsEnd = Math.min(this.#positionsEnd, position)
    while (this.#timesEnd > position) this.#setTime(--this.#timesEnd, Infinity)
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
