/** The messages of topics that have left for one process, and may not have arrived. */
import { RingQueue } from '../../../common/base/ring-queue.ts'
import { type Bytes, splitCells } from '../association/cells.ts'
import { PACKET_BYTES, PACKET_VALUES } from '../association/packet.ts'

/**
 * The most that is kept until a receipt: more than the largest window and a listener's backlog
 * together. Beyond it, old cells are dropped, and a replay would have a gap.
 */
const BYTES_MAX = 8 * 2 ** 20

/** The cells that have left together, in one `publish` message of one packet. */
interface Batch {
  readonly packet: number
  /** The sequence number of the batch's first cell. */
  readonly first: number
  readonly cells: Bytes
}

/**
 * The cells that have left for a peer. They are kept until their packet is acknowledged, because a
 * loss makes them dead letters. With `maxStallMs`, they are kept until a receipt, for a replay: a
 * peer also acknowledges the packets that it discards.
 */
export class SentCells {
  /** How many cells have been sent, which is also the sequence number of the next. */
  count = 0
  /** How many cells the peer's listeners have got, according to its last receipt. */
  received = 0
  bytes = 0
  readonly #batches = new RingQueue<Batch>()
  /** What was sent since a receipt was last asked for. */
  #unasked = { count: 0, bytes: 0 }

  /** The sequence number of the oldest cell that is kept, or `count` if none is. */
  get first(): number {
    return this.#batches.at(0)?.first ?? this.count
  }

  add(packet: number, cells: Bytes, count: number): void {
    const bytes = cells.end - cells.start
    this.#batches.push({ packet, first: this.count, cells })
    this.count += count
    this.bytes += bytes
    this.#unasked.count += count
    this.#unasked.bytes += bytes
  }

  /** Returns whether to ask for a receipt now, which is once for each packet's worth of cells. */
  needsReceipt(): boolean {
    const isDue = this.#unasked.count >= PACKET_VALUES || this.#unasked.bytes >= PACKET_BYTES
    if (isDue) this.#unasked = { count: 0, bytes: 0 }
    return isDue
  }

  /** Drops the cells that are no longer needed. @param acknowledged the number of packets that have arrived */
  trim(acknowledged: number, awaitsReceipts: boolean): void {
    for (let batch; (batch = this.#batches.at(0)) && batch.packet < acknowledged;) {
      if (awaitsReceipts && batch.first >= this.received && this.bytes <= BYTES_MAX) return
      this.bytes -= batch.cells.end - batch.cells.start
      this.#batches.shift()
    }
  }

  /** Yields the kept cells of the packet with this number, and of all later ones. */
  *since(packet: number): Iterable<Bytes> {
    for (let at = 0, batch; (batch = this.#batches.at(at)); at++)
      if (batch.packet >= packet) yield* splitCells(batch.cells) ?? []
  }

  /**
   * Sets the count back to the cells that the peer has received, for a replay. @returns the cells
   * that it lacks
   */
  rewind(received: number): Bytes[] {
    const lacking = [...this.since(0)].slice(received - this.first)
    this.#batches.drain()
    this.count = this.received = received
    this.bytes = 0
    return lacking
  }
}
