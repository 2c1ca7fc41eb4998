/** The receipts that callers wait for from one peer. */
import { RingQueue } from '../../../../common/base/ring-queue.ts'
import { PACKET_BYTES } from '../../association/packet.ts'

/** A call's wish for a question behind the last message of its topic. */
export interface Wish {
  readonly topic: string
  readonly position: number
  readonly turn: number
}

/** Translates between the positions of a topic queue, and the counts of cells in the peer's answers. */
export class Receipts {
  /** The peer's listeners have got the messages up to this position. */
  confirmed = 0
  /** The positions whose question waits behind queued messages, ascending. */
  readonly #wanted = new RingQueue<{ readonly first: Wish; position: number }>()
  readonly #asked = new RingQueue<{ readonly position: number; readonly count: number }>()
  /** A question was asked, or will be, behind this position. */
  #covered = 0

  /** The position behind which the next question belongs; Infinity if none is wanted. */
  get next(): number {
    return this.#wanted.at(0)?.position ?? Infinity
  }

  /** The wishes of one turn share a question, unless another topic's burst would delay the first. */
  want(wish: Wish): void {
    const { topic, position, turn } = wish
    if (position <= this.#covered) return
    this.#covered = position
    const last = this.#wanted.at(this.#wanted.length - 1)
    const isShared =
      last?.first.turn === turn &&
      (last.first.topic === topic || position - last.first.position <= PACKET_BYTES)
    if (isShared) last.position = position
    else this.#wanted.push({ first: wish, position })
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
