/**
 * Buffers incoming topic messages until the node's listeners have time for them.
 *
 * Delivering all messages at once would block timers and sockets, so a backlog yields to the event
 * loop after each time slice. Three thresholds bound its growth. Above `HOLD_BYTES`, the publisher
 * is asked to pause with a `hold` message (backpressure). Above `FULL_BYTES`, a new `hold` is
 * *firm*: even a closing publisher obeys it. Above `BYTES_MAX`, delivery stops yielding.
 */
import { RingQueue } from '../../../common/base/ring-queue.ts'
import { type Bytes, copyOf } from '../association/cells.ts'
import { type TimeSlicer, SlicedQueue, type SlicedWork, eachInSlices } from '../time-slicer.ts'

/** The overhead in bytes that is added to the encoded size of each waiting message. */
export const CELL_BYTES = 64
/**
 * The backlog size above which the publisher is asked to pause. It may resume at half this size.
 */
export const HOLD_BYTES = 2 ** 20
/**
 * The size above which a backlog delivers without yielding. Blocking the thread stops all senders.
 */
const BYTES_MAX = 32 * 2 ** 20
/** The most bytes that a closing publisher may still send after being asked to pause. */
export const LAST_BYTES = BYTES_MAX / 4
/**
 * The size above which even a closing publisher must obey a new `hold` (pause request), because the
 * backlog may lack room for `LAST_BYTES` plus a send window.
 */
export const FULL_BYTES = BYTES_MAX / 2

/**
 * Delivers messages in order: synchronously while the time slice lasts, and the rest in later turns
 * of the event loop.
 */
export class Backlog {
  bytes = 0
  /** Called whenever `bytes` has decreased. */
  onShrunk: (() => void) | undefined
  readonly #slicer: TimeSlicer
  #sinceMs = 0
  readonly #queue: SlicedQueue
  /** The waiting batches of messages. `at` is the index of the batch's next message to deliver. */
  readonly #batches = new RingQueue<{ cells: readonly Bytes[]; at: number; arrivalMs: number }>()

  constructor(slicer: TimeSlicer) {
    this.#slicer = slicer
    this.#queue = new SlicedQueue(slicer)
  }

  get isEmpty(): boolean {
    return this.#queue.isEmpty
  }

  /** When the backlog last became non-empty, or Infinity if it is empty. */
  get sinceMs(): number {
    return this.isEmpty ? Infinity : this.#sinceMs
  }

  /** When the oldest waiting message arrived, or Infinity if there is none. */
  get oldestMs(): number {
    return this.#batches.at(0)?.arrivalMs ?? Infinity
  }

  *cells(): Iterable<Bytes> {
    for (let index = 0, batch; (batch = this.#batches.at(index)); index++)
      yield* batch.cells.slice(batch.at)
  }

  /**
   * Appends messages to the backlog.
   * @param deliver delivers a message. With several listeners, it returns a resumable job that does
   *   so
   */
  add(cells: readonly Bytes[], deliver: (cell: Bytes) => SlicedWork | void): void {
    const [first, last] = [cells[0], cells.at(-1)]
    if (first === undefined || last === undefined) return
    const bytes = last.end - first.start + cells.length * CELL_BYTES
    const batch = { cells, at: 0, arrivalMs: this.#slicer.nowMs }
    let rest: SlicedWork | void
    this.bytes += bytes
    this.#batches.push(batch)
    this.#push(() => {
      do {
        rest ??= deliver(cells[batch.at++] as Bytes)
        if (rest?.() === false) return false
        rest = undefined
      } while (this.#slicer.spend() && batch.at < cells.length)
      if (batch.at < cells.length) return false
      this.bytes -= bytes
      this.#batches.shift()
      this.onShrunk?.()
      return true
    })
    while (this.bytes > BYTES_MAX) this.#queue.force()
  }

  /**
   * Adds a message for a single listener. The bytes of `cell` are valid only during this call, so
   * they are copied if the message must wait.
   */
  addLent(cell: Bytes, deliver: (cell: Bytes) => SlicedWork | void): void {
    if (!this.isEmpty || this.#slicer.isOver) return this.add([copyOf(cell)], deliver)
    deliver(cell)?.()
    this.#slicer.spend()
  }

  /** Calls `visit` for each item, once the messages that are waiting have been delivered. */
  after<T>(items: readonly T[], visit: (item: T) => void): void {
    if (items.length === 0) return
    const visitAll = eachInSlices(this.#slicer, items, visit)
    this.#push(() => {
      if (!visitAll()) return false
      this.#slicer.spend()
      return true
    })
  }

  #push(work: SlicedWork): void {
    const wasEmpty = this.isEmpty
    this.#queue.push(work)
    if (wasEmpty && !this.isEmpty) this.#sinceMs = this.#slicer.nowMs
  }
}
