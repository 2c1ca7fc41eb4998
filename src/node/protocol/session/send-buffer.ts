/**
 * A send buffer as in TCP: unacknowledged items, followed by queued items, in one circular array.
 *
 *     head
 *      ▼
 *      u u u · · q q · q
 *      │     │   └ queued, with holes where items have left out of order
 *      │     └ a gap, where items were dropped or removed
 *      └ unacked
 *
 * Sending an item moves it across the gap. `retain`, `removeSent`, `requeueSent` and the `drain`
 * methods take linear time. Removing or expiring a queued item takes logarithmic time on average,
 * and every other operation constant time on average.
 */
import { type Expiring, QueueIndex } from './queue-index.ts'

/** Shared by all empty buffers to save memory: a large process has half a million buffers. */
const NO_SLOTS: never[] = []
/** The initial capacity. Capacities must be powers of two, because indices wrap with a bit mask. */
const SLOTS_MIN = 4
/** A buffer that has more slots than this releases them when it becomes empty. */
const SLOTS_KEPT_MAX = 16_384
/**
 * The longest queue that is scanned instead of indexed. Such a scan takes about as long as creating
 * a `QueueIndex`.
 */
const SCANNED_MAX = 64
/** A step that takes linear time must serve about one in this many items, to be cheap on average. */
const AMORTIZED_OVER = 16

/** A range of indices, from `from` (inclusive) to `to` (exclusive). */
export interface IndexRange {
  readonly from: number
  readonly to: number
}

/** A circular buffer of unacknowledged items followed by queued items. */
export class SendBuffer<T> {
  #slots: (T | undefined)[] = NO_SLOTS
  #head = 0
  #gap = 0
  /** The number of empty slots within the queue. They are never at the front. */
  #holes = 0
  /** The index at which `findQueued` continues, because no earlier item matches. */
  #searched = 0
  /**
   * Built at the first search of a long queue, and dropped when the queue is compacted or empty.
   */
  #index: QueueIndex | undefined
  /** The number of items that are sent and not acknowledged. */
  unacked = 0
  /** The number of items that are not sent yet. */
  queued = 0

  get length(): number {
    return this.unacked + this.queued
  }

  /** The index just past the last queued item, counting holes. */
  get queueEnd(): number {
    return this.queued + this.#holes
  }

  /** Returns the unacked item at `index`, or undefined beyond the last one. */
  at(index: number): T | undefined {
    return index < this.unacked ? this.#slots[this.#slot(index)] : undefined
  }

  /** Returns the queued item at `index` from the front, or undefined if there is none. */
  queuedAt(index: number): T | undefined {
    if (index >= this.queueEnd) return undefined
    return this.#slots[this.#slot(this.unacked + this.#gap + index)]
  }

  /** Returns whether `matches` is true for all unacked and queued items. */
  every(matches: (item: T) => boolean): boolean {
    for (let index = 0; index < this.unacked + this.queueEnd; index++) {
      const item = index < this.unacked ? this.at(index) : this.queuedAt(index - this.unacked)
      if (item !== undefined && !matches(item)) return false
    }
    return true
  }

  push(item: T): void {
    if (this.unacked + this.#gap + this.queueEnd === this.#slots.length) this.#grow()
    this.#slots[this.#slot(this.unacked + this.#gap + this.queueEnd)] = item
    this.queued++
  }

  /**
   * Returns the index of the first queued item for which `matches` returns true, or `queueEnd`.
   * Every call must pass the same predicate.
   */
  findQueued(matches: (item: T) => boolean): number {
    for (; this.#searched < this.queueEnd; this.#searched++) {
      const item = this.queuedAt(this.#searched)
      if (item !== undefined && matches(item)) break
    }
    return this.#searched
  }

  /** Moves the queued item at `index` to the end of the unacked items. */
  markSent(index = 0): void {
    if (index > 0) return this.#overtake(this.#gap > 0 ? index : this.#openGap(index))
    if (this.#gap > 0) this.#put(this.unacked, this.#remove(this.unacked + this.#gap))
    this.unacked++
    this.queued--
    this.#advance()
    if (this.#holes > 0) this.#skipHoles()
    else if (this.queued === 0) this.#index = undefined
  }

  /** Removes and returns the first unacked item; there must be one. */
  acknowledge(): T {
    const item = this.#remove(0) as T
    this.#head = (this.#head + 1) & (this.#slots.length - 1)
    if (--this.unacked === 0) this.#onEmptied()
    return item
  }

  /** Removes and returns the unacked items in `ranges`, which must be ascending and disjoint. */
  removeSent(ranges: readonly IndexRange[]): T[] {
    const removed: T[] = []
    let kept = ranges[0]?.from ?? this.unacked
    for (const [order, { from, to }] of ranges.entries()) {
      for (let index = from; index < to; index++) removed.push(this.#remove(index) as T)
      const next = ranges[order + 1]?.from ?? this.unacked
      for (let index = to; index < next; index++) this.#put(kept++, this.#remove(index))
    }
    this.unacked -= removed.length
    this.#gap += removed.length
    this.#onEmptied()
    return removed
  }

  /** Removes and returns the first queued item; there must be one. */
  dropOldestQueued(): T {
    const item = this.#remove(this.unacked + this.#gap) as T
    this.queued--
    this.#gap++
    this.#advance()
    this.#skipHoles()
    return item
  }

  /** Removes a queued item. @returns false if it is not queued */
  removeQueued(this: SendBuffer<T & Expiring>, item: T & Expiring): boolean {
    // Fast path: requests time out oldest first, often by the thousand.
    if (this.queuedAt(0) === item) return this.dropOldestQueued() === item
    const indices = this.#indexIfLong()?.take(item)
    const removed = indices ? this.#leaveHoles(indices) : this.retain((other) => other !== item)
    return removed.length > 0
  }

  /**
   * Removes the queued items that have expired.
   * @param isSorted whether the items expire in their order, so that no index is needed
   * @returns them in order, and the next expiry time
   */
  removeExpired(
    this: SendBuffer<T & Expiring>,
    nowMs: number,
    isSorted = false,
  ): [expired: T[], nextMs: number] {
    const expiryAt = (at: number): number => this.queuedAt(at)?.expiresAtMs ?? Infinity
    if (isSorted) {
      const expired: T[] = []
      while (expiryAt(0) <= nowMs) expired.push(this.dropOldestQueued())
      return [expired, expiryAt(0)]
    }
    // Scan the queue if two samples suggest that much of it has expired, which is then faster.
    const step = Math.floor(this.queueEnd / AMORTIZED_OVER)
    const index =
      Math.max(expiryAt(step), expiryAt(2 * step)) <= nowMs ? undefined : this.#indexIfLong()
    if (index !== undefined) return [this.#leaveHoles(index.takeExpired(nowMs)), index.earliestMs]
    let nextMs = Infinity
    const expired = this.retain(({ expiresAtMs }) => {
      if (expiresAtMs > nowMs) nextMs = Math.min(nextMs, expiresAtMs)
      return expiresAtMs > nowMs
    })
    return [expired, nextMs]
  }

  /** Removes and returns the queued items for which `keep` returns false. */
  retain(keep: (item: T) => boolean): T[] {
    const dropped: T[] = []
    const from = this.unacked + this.#gap
    let kept = 0
    for (let index = 0; index < this.queueEnd; index++) {
      const item = this.#remove(from + index)
      if (item === undefined) continue
      if (keep(item)) this.#put(from + kept++, item)
      else dropped.push(item)
    }
    this.queued = kept
    this.#holes = this.#searched = 0
    this.#index = undefined
    if (kept === 0) this.#onEmptied()
    return dropped
  }

  /** Moves the unacked items back to the front of the queue. */
  requeueSent(): void {
    this.#compact()
    if (this.#gap > 0) this.#resize(this.#slots.length, 0)
    this.#searched = 0
    this.queued += this.unacked
    this.unacked = 0
  }

  /** Removes and returns all unacked items, oldest first. */
  drainUnacked(): T[] {
    const items: T[] = []
    while (this.unacked > 0) items.push(this.acknowledge())
    return items
  }

  /** Removes and returns all queued items, oldest first. */
  drainQueued(): T[] {
    return this.retain(() => false)
  }

  #indexIfLong(this: SendBuffer<T & Expiring>): QueueIndex | undefined {
    if (this.#index?.isOutgrown ?? this.queued > SCANNED_MAX) this.#index = new QueueIndex(this)
    return this.#index
  }

  /** Removes and returns queued items, without moving the others. */
  #leaveHoles(indices: readonly number[]): T[] {
    const items = indices.map((index) => this.#remove(this.unacked + this.#gap + index) as T)
    this.queued -= items.length
    this.#holes += items.length
    this.#skipHoles()
    return items
  }

  /** Advances the front of the queue past any holes. */
  #skipHoles(): void {
    while (this.#holes > 0 && this.queuedAt(0) === undefined) {
      this.#holes--
      this.#gap++
      this.#advance()
    }
    this.#onEmptied()
  }

  /** Updates the searches after the first slot has left the queue. */
  #advance(): void {
    this.#index?.advance()
    if (this.#searched > 0) this.#searched--
  }

  /**
   * Closes the holes, and opens a gap for the next items that are sent out of order.
   * @returns the new index of the queued item at `index`
   */
  #openGap(index: number): number {
    const item = this.queuedAt(index)
    const gap = Math.ceil(this.length / AMORTIZED_OVER)
    this.#compact()
    this.#resize(2 ** Math.ceil(Math.log2(this.length + 2 * gap)), gap)
    let moved = Math.min(index, this.queued - 1)
    while (this.queuedAt(moved) !== item) moved--
    return moved
  }

  /** Moves the queued item at `index` into the gap, as the last unacked item, and leaves a hole. */
  #overtake(index: number): void {
    this.#put(this.unacked, this.#remove(this.unacked + this.#gap + index))
    this.#index?.remove(index)
    this.unacked++
    this.#gap--
    this.queued--
    this.#holes++
  }

  #slot(index: number): number {
    return (this.#head + index) & (this.#slots.length - 1)
  }

  #put(index: number, item: T | undefined): void {
    this.#slots[this.#slot(index)] = item
  }

  #remove(index: number): T | undefined {
    const slot = this.#slot(index)
    const item = this.#slots[slot]
    this.#slots[slot] = undefined
    return item
  }

  #onEmptied(): void {
    if (this.queued > 0) return
    this.#gap = 0
    this.#index = undefined
    if (this.unacked === 0 && this.#slots.length > SLOTS_KEPT_MAX) this.#slots = NO_SLOTS
  }

  #grow(): void {
    // If at least half the slots are free, compact the buffer instead of growing it.
    const { length } = this.#slots
    this.#compact()
    this.#resize(
      this.length * 2 <= length && length > 0 ? length : Math.max(SLOTS_MIN, length * 2),
      0,
    )
  }

  /** Closes the holes, and drops the index. */
  #compact(): void {
    if (this.#index !== undefined || this.#holes > 0) this.retain(() => true)
  }

  /** Copies all items to `size` new slots, with `gap` free slots before the queue. */
  #resize(size: number, gap: number): void {
    const slots = new Array<T | undefined>(size)
    for (let index = 0; index < this.unacked; index++) slots[index] = this.at(index)
    for (let index = 0; index < this.queueEnd; index++) {
      slots[this.unacked + gap + index] = this.queuedAt(index)
    }
    this.#slots = slots
    this.#head = 0
    this.#gap = gap
  }
}
