/**
 * The messages of topics that have arrived at a node, and wait until its listeners have time for
 * them.
 *
 * Delivering all messages at once would block timers and sockets for as long as the listeners need.
 * So a backlog yields after each time slice. But it could then grow without a limit, and so three
 * sizes bound it: above the first, the publisher is asked to hold. A hold that begins above the
 * second is *firm*: even a closing publisher obeys it. Above the third, delivery stops yielding.
 */
import { RingQueue } from '../../../common/base/ring-queue.ts'
import { type Bytes, copyOf } from '../association/cells.ts'
import { type TimeSlicer, SlicedQueue, type SlicedWork, eachInSlices } from '../time-slicer.ts'

/** The bytes that a waiting message is counted as, in addition to its encoded size. */
export const CELL_BYTES = 64
/** The size of a backlog above which its publisher is asked to hold, until half of this is left. */
export const HOLD_BYTES = 2 ** 20
/**
 * The size above which a backlog delivers without yielding. That blocks the thread, and so stops
 * any sender.
 */
const BYTES_MAX = 32 * 2 ** 20
/** The most that a closing publisher may still send despite a hold. */
export const LAST_BYTES = BYTES_MAX / 4
/**
 * The size above which a new hold is firm, because the backlog may lack room for `LAST_BYTES` and a
 * send window.
 */
export const FULL_BYTES = BYTES_MAX / 2

/** Delivers messages in order: at once while the time slice lasts, and otherwise in later turns. */
export class Backlog {
  bytes = 0
  /** Called whenever `bytes` has fallen. */
  onShrunk: (() => void) | undefined
  readonly #slicer: TimeSlicer
  #sinceMs = 0
  readonly #queue: SlicedQueue
  /** The waiting batches of messages. `at` is the index of a batch's next cell. */
  readonly #batches = new RingQueue<{ cells: readonly Bytes[]; at: number; arrivalMs: number }>()

  constructor(slicer: TimeSlicer) {
    this.#slicer = slicer
    this.#queue = new SlicedQueue(slicer)
  }

  get isEmpty(): boolean {
    return this.#queue.isEmpty
  }

  /** Since when the backlog has had something waiting; Infinity if it is empty. */
  get sinceMs(): number {
    return this.isEmpty ? Infinity : this.#sinceMs
  }

  /** When the oldest waiting message has arrived; Infinity if none waits. */
  get oldestMs(): number {
    return this.#batches.at(0)?.arrivalMs ?? Infinity
  }

  *cells(): Iterable<Bytes> {
    for (let index = 0, batch; (batch = this.#batches.at(index)); index++)
      yield* batch.cells.slice(batch.at)
  }

  /**
   * Adds messages behind those that wait.
   *
   * @param deliver gives a message to one listener, or returns the work of giving it to several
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
   * Adds a message for a single listener, and copies it if it must wait: its bytes are valid only
   * during this call.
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
