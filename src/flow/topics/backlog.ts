/** The messages of topics that have arrived, and wait for the time of their listeners. */
import { type Bytes, copyOf } from '../association/cells.ts'
import { type Pace, PacedQueue } from '../pace.ts'

/** What a waiting message is counted as, beside its bytes. */
const CELL_BYTES = 64
/** Beyond this, delivering blocks the event loop, which holds back any sender. */
const BYTES_MAX = 32 * 2 ** 20

/** Delivers in order: at once while there is time, and otherwise in later turns. */
export class Backlog {
  bytes = 0
  /** Called whenever `bytes` has fallen. */
  onShrunk: (() => void) | undefined
  readonly #pace: Pace
  readonly #queue: PacedQueue

  constructor(pace: Pace) {
    this.#pace = pace
    this.#queue = new PacedQueue(pace)
  }

  get isEmpty(): boolean {
    return this.#queue.isEmpty
  }

  add(cells: readonly Bytes[], deliver: (cell: Bytes) => void): void {
    const [first, last] = [cells[0], cells.at(-1)]
    if (first === undefined || last === undefined) return
    const bytes = last.end - first.start + cells.length * CELL_BYTES
    let at = 0
    this.bytes += bytes
    this.#queue.push(() => {
      do deliver(cells[at++] as Bytes)
      while (this.#pace.spend() && at < cells.length)
      if (at < cells.length) return false
      this.bytes -= bytes
      this.onShrunk?.()
      return true
    })
    while (this.bytes > BYTES_MAX) this.#queue.force()
  }

  /** Adds a cell whose memory is valid only during this call. */
  addLent(cell: Bytes, deliver: (cell: Bytes) => void): void {
    if (!this.isEmpty || this.#pace.isOver) return this.add([copyOf(cell)], deliver)
    deliver(cell)
    this.#pace.spend()
  }

  /** Calls back behind the messages that are waiting. */
  after(work: () => void): void {
    if (this.isEmpty) return work()
    this.#queue.push(() => {
      work()
      return true
    })
  }
}
