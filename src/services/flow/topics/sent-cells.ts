/** The messages of topics that have left for one process, and may not have arrived. */
import { RingQueue } from '../../../common/base/ring-queue.ts'
import { type Bytes, splitCells } from '../association/cells.ts'
import { PACKET_BYTES, PACKET_VALUES } from '../association/packet.ts'

/** Above the largest window and a listener's backlog together. A peer without receipts gets a gap. */
const BYTES_MAX = 8 * 2 ** 20

/** The cells of one `publish`. */
interface Batch {
  readonly packet: number
  /** The number of its first cell. */
  readonly first: number
  readonly cells: Bytes
}

/**
 * Cells are kept until their packet is acknowledged, for their dead letters. For a replay they are
 * kept until a `receipt`, because a peer also acknowledges the packets that it discards.
 */
export class SentCells {
  /** The number of the next cell. */
  count = 0
  /** The peer has confirmed this many cells. */
  received = 0
  bytes = 0
  readonly #batches = new RingQueue<Batch>()
  /** What was sent since a receipt was last asked for. */
  #unasked = { count: 0, bytes: 0 }

  /** The number of the first cell that is kept. Invariant: at most `count`. */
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

  /** Returns true once for each packet's worth of cells. */
  needsReceipt(): boolean {
    const isDue = this.#unasked.count >= PACKET_VALUES || this.#unasked.bytes >= PACKET_BYTES
    if (isDue) this.#unasked = { count: 0, bytes: 0 }
    return isDue
  }

  /** @param acknowledged the number of packets that have arrived */
  trim(acknowledged: number, awaitsReceipts: boolean): void {
    for (let batch; (batch = this.#batches.at(0)) && batch.packet < acknowledged;) {
      if (awaitsReceipts && batch.first >= this.received && this.bytes <= BYTES_MAX) return
      this.bytes -= batch.cells.end - batch.cells.start
      this.#batches.shift()
    }
  }

  /** Yields the cells from a packet on. */
  *since(packet: number): Iterable<Bytes> {
    for (let at = 0, batch; (batch = this.#batches.at(at)); at++)
      if (batch.packet >= packet) yield* splitCells(batch.cells) ?? []
  }

  /** Goes on counting where the peer has stopped. @returns the cells that it lacks */
  rewind(received: number): Bytes[] {
    const lacking = [...this.since(0)].slice(received - this.first)
    this.#batches.drain()
    this.count = this.received = received
    this.bytes = 0
    return lacking
  }
}
