/** The receipts that calls of `whenPublished` wait for from one peer. */
import { RingQueue } from '../../../../common/base/ring-queue.ts'
import { PACKET_BYTES } from '../../association/packet.ts'

/**
 * A call's request for a receipt behind a position. The calls of one task have the same `turn`.
 */
export interface ReceiptRequest {
  readonly topic: string
  readonly position: number
  readonly turn: number
}

/**
 * Decides where in a queue to ask for receipts. A receipt counts cells, so this also turns it into
 * a position.
 */
export class Receipts {
  /** The peer's listeners have got the messages up to this position. */
  confirmed = 0
  /**
   * The positions behind which a receipt is to be asked for, ascending. Their messages have yet to
   * leave.
   */
  readonly #wanted = new RingQueue<{ readonly first: ReceiptRequest; position: number }>()
  readonly #asked = new RingQueue<{ readonly position: number; readonly count: number }>()
  /**
   * The highest position for which a receipt was asked or is wanted. Lower ones need no request of
   * their own.
   */
  #covered = 0

  /**
   * The position behind which the next request for a receipt belongs; Infinity if none is wanted.
   */
  get next(): number {
    return this.#wanted.at(0)?.position ?? Infinity
  }

  /**
   * Plans a request for a receipt. The calls of one turn share one, unless that would put the
   * first call's request behind another topic's burst.
   */
  want(request: ReceiptRequest): void {
    const { topic, position, turn } = request
    if (position <= this.#covered) return
    this.#covered = position
    const last = this.#wanted.at(this.#wanted.length - 1)
    const isShared =
      last?.first.turn === turn &&
      (last.first.topic === topic || position - last.first.position <= PACKET_BYTES)
    if (isShared) last.position = position
    else this.#wanted.push({ first: request, position })
  }

  /**
   * Returns whether to ask for a receipt now. The messages up to `position` have left, as `count`
   * cells in all.
   */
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

  /**
   * Forgets all requests when the association is lost, because a replay may give their counts to
   * other cells.
   */
  clear(): void {
    this.#wanted.drain()
    this.#asked.drain()
  }
}
