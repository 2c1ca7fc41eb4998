/**
 * Keeps the encoded topic messages (cells) that were sent to one process, but may not have arrived.
 */
import { RingQueue } from '../../../common/base/ring-queue.ts'
import { type Bytes, splitCells } from '../association/cells.ts'
import { PACKET_BYTES } from '../association/packet.ts'

/**
 * The most bytes to keep while waiting for the peer to confirm delivery. It exceeds the largest
 * send window plus a listener's backlog. Beyond it, the oldest messages are dropped, and a replay
 * would have a gap.
 */
const BYTES_MAX = 8 * 2 ** 20
/** The memory of a batch, apart from its cells. */
const BATCH_BYTES = 256
/** The most memory that sent messages take before a receipt is requested. */
const UNASKED_BYTES_MAX = 2 ** 20
/** After this many batches, a full packet's worth of messages is enough to request a receipt. */
const UNASKED_BATCHES_MAX = 50

/** Encoded topic messages (cells) that were sent together, in one `publish` of one packet. */
interface Batch {
  readonly packet: number
  /** The sequence number of the batch's first message. */
  readonly first: number
  readonly cells: Bytes
}

/**
 * The encoded messages (cells) that were sent to a peer. They are kept until their packet is
 * acknowledged, to become dead letters if the peer is lost. If the peer can resume, they are
 * kept for a replay until a `receipt` confirms delivery, because a peer also acknowledges packets that it
 * discards.
 */
export class SentCells {
  /** How many messages have been sent, which is also the sequence number of the next message. */
  count = 0
  /** How many messages the peer's listeners have received, according to its last `receipt`. */
  received = 0
  bytes = 0
  readonly #batches = new RingQueue<Batch>()
  /** The memory of what has been sent since the last request for a delivery receipt. */
  #unaskedBytes = 0
  #unaskedBatches = 0

  /** The sequence number of the oldest stored message, or `count` if none is stored. */
  get first(): number {
    return this.#batches.at(0)?.first ?? this.count
  }

  add(packet: number, cells: Bytes, count: number): void {
    const bytes = cells.end - cells.start
    this.#batches.push({ packet, first: this.count, cells })
    this.count += count
    this.bytes += bytes
    this.#unaskedBytes += BATCH_BYTES + bytes
    this.#unaskedBatches++
  }

  /**
   * Returns whether to request a delivery receipt now. Each costs a packet, so a publisher that fills
   * its packets does not request one for each of them.
   * @param spareBytes the memory that its sent messages may take instead
   */
  needsReceipt(spareBytes: number): boolean {
    const isBulk = this.#unaskedBatches < UNASKED_BATCHES_MAX
    const dueBytes = isBulk ? Math.min(spareBytes, UNASKED_BYTES_MAX) : 0
    if (this.#unaskedBytes < Math.max(dueBytes, PACKET_BYTES)) return false
    this.#unaskedBytes = this.#unaskedBatches = 0
    return true
  }

  /**
   * Frees the stored messages that are no longer needed.
   * @param acknowledged the number of packets that the peer has acknowledged
   */
  trim(acknowledged: number, awaitsReceipts: boolean): void {
    for (let batch; (batch = this.#batches.at(0)) && batch.packet < acknowledged;) {
      if (awaitsReceipts && batch.first >= this.received && this.bytes <= BYTES_MAX) return
      this.bytes -= batch.cells.end - batch.cells.start
      this.#batches.shift()
    }
  }

  /** Yields the stored messages that were sent in packet number `packet` or later. */
  *since(packet: number): Iterable<Bytes> {
    for (let at = 0, batch; (batch = this.#batches.at(at)); at++)
      if (batch.packet >= packet) yield* splitCells(batch.cells) ?? []
  }

  /**
   * Rewinds `count` to the number of messages that the peer has received, to prepare a replay.
   * @returns the messages that the peer lacks
   */
  rewind(received: number): Bytes[] {
    const lacking = [...this.since(0)].slice(received - this.first)
    this.#batches.drain()
    this.count = this.received = received
    this.bytes = 0
    return lacking
  }
}
