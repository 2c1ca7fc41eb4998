/** The published messages that wait for one peer. */
import { RingQueue } from '../../base/ring-queue.ts'
import type { DeadLetter } from '../../model/dead-letter.ts'
import type { EncodedMessage } from '../../ports/codec.ts'
import type { Association, Loss, Writer } from '../association/association.ts'
import { type Bytes, CellQueue, copyOf, excessOf, splitCells } from '../association/cells.ts'
import type { Mesh } from '../association/mesh.ts'
import { MESSAGE, type PacketWriter } from '../association/packet.ts'

/** What may wait for one peer, unless the node's `bufBytes` is less. */
const QUEUE_BYTES_MAX = 8 * 2 ** 20

/** Never slows the publisher: it drops what does not fit, and tells the peer how much. */
export class TopicQueue implements Writer {
  isQueued = false
  readonly #association: Association
  readonly #mesh: Mesh
  readonly #queue = new CellQueue()
  /** By topic, the messages that were dropped behind the last queued one. */
  readonly #dropped = new Map<string, number>()
  /** Kept until they are acknowledged, for their dead letters. */
  readonly #inFlight = new RingQueue<{ readonly packet: number; readonly cells: Bytes }>()

  constructor(association: Association, mesh: Mesh) {
    this.#association = association
    this.#mesh = mesh
    association.onAcknowledged = () => {
      while ((this.#inFlight.at(0)?.packet ?? Infinity) < association.acknowledged)
        this.#inFlight.shift()
    }
  }

  push(topic: string, cell: EncodedMessage): void {
    const { bytes } = this.#queue
    const isFull = bytes >= Math.min(QUEUE_BYTES_MAX, this.#mesh.limits.bufBytes)
    const problem = isFull
      ? ({ reason: 'queue-full', detail: `${bytes} bytes of topics are queued` } as const)
      : excessOf(cell, this.#association.carrier.limits)
    this.#association.schedule(this)
    if (problem === undefined) {
      this.#queueDropped()
      this.#queue.push(cell)
      return
    }
    this.#dropped.set(topic, (this.#dropped.get(topic) ?? 0) + 1)
    this.#deadLetter({ ...problem, outcome: 'not-delivered' }, cell)
  }

  write(packet: PacketWriter): void {
    if (this.#queue.length === 0) this.#queueDropped()
    packet.message([MESSAGE.publish])
    while (this.#queue.length > 0) {
      packet.value(this.#queue.shift())
      if (packet.isFull) break
    }
    this.#inFlight.push({ packet: this.#association.sent, cells: copyOf(packet.values) })
  }

  written(): void {
    if (this.#queue.length + this.#dropped.size > 0) this.#association.schedule(this)
  }

  /** Turns what is left into dead letters. */
  fail({ reason, message: detail }: Loss): void {
    const report = (cell: Bytes, outcome: DeadLetter['outcome']): void => {
      const isCount = (this.#mesh.codec.decode(cell) as unknown[]).length === 2
      if (!isCount) this.#deadLetter({ reason, outcome, detail }, cell)
    }
    // At an orderly close the channel still delivers what is in flight.
    for (const { cells } of reason === 'closed' ? [] : this.#inFlight.drain()) {
      for (const cell of splitCells(cells) ?? []) report(cell, 'unknown')
    }
    while (this.#queue.length > 0) report(this.#queue.shift(), 'not-delivered')
  }

  #queueDropped(): void {
    if (this.#dropped.size === 0) return
    for (const count of this.#dropped) this.#queue.push(this.#mesh.codec.encode(count))
    this.#dropped.clear()
  }

  #deadLetter(fate: Omit<DeadLetter, 'envelope'>, cell: Bytes): void {
    const { pid } = this.#association
    const envelope = (): DeadLetter['envelope'] => {
      const [topic, subject, value] = this.#mesh.codec.decode(cell) as unknown[]
      return { pid, msg: { topic, subject, value } }
    }
    this.#mesh.connect().deadLetter(fate, envelope, pid)
  }
}
