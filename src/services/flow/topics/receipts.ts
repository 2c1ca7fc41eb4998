/** The receipts that callers wait for from one peer. */
import { RingQueue } from '../../../common/base/ring-queue.ts'

/** Translates between the positions of a topic queue, and the counts of cells in the peer's answers. */
export class Receipts {
  /** The peer's listeners have got the messages up to this position. */
  confirmed = 0
  /** The positions whose question waits behind queued messages, ascending. */
  readonly #wanted = new RingQueue<{ position: number; readonly turn: number }>()
  readonly #asked = new RingQueue<{ readonly position: number; readonly count: number }>()
  /** A question was asked, or will be, behind this position. */
  #covered = 0

  /** The position behind which the next question belongs; Infinity if none is wanted. */
  get next(): number {
    return this.#wanted.at(0)?.position ?? Infinity
  }

  /** @param turn the wishes of one turn share a question */
  want(position: number, turn: number): void {
    if (position <= this.#covered) return
    this.#covered = position
    const last = this.#wanted.at(this.#wanted.length - 1)
    if (last?.turn === turn) last.position = position
    else this.#wanted.push({ position, turn })
  }

  /** Returns whether to ask now, when the messages up to a position have left as `count` cells. */
  take(position: number, count: number): boolean {
    if (this.next > position) return false
    this.#wanted.shift()
    this.#asked.push({ position, count })
    this.#covered = Math.max(this.#covered, position)
    return true
  }

  confirm(count: number): void {
    for (let first; (first = this.#asked.at(0)) && first.count <= count; this.#asked.shift())
      this.confirmed = first.position
  }

  /** Forgets the questions of a lost association, whose counts a replay may reuse. */
  clear(): void {
    this.#wanted.drain()
    this.#asked.drain()
  }
}
