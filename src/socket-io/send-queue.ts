/**
 * Keeps messages in order while the node joins, or while a request waits to discover the servers.
 *
 * A `local` request never waits.
 */
import { RingQueue } from '../common/base/ring-queue.ts'
import type { Packed } from './packing.ts'
import type { Request } from './request.ts'

/** The queue's size limit. It matches Redis's default output buffer limit for a subscriber. */
export const QUEUE_MIB_MAX = 32
/** The estimated memory overhead of an entry, in addition to its data. */
const ENTRY_BYTES = 256

/** A message to send, with its request if it expects answers. */
export interface Outgoing {
  readonly packed: Packed
  readonly request?: Request | undefined
}

/** A queue of unsent messages. */
export class SendQueue {
  readonly #entries = new RingQueue<Outgoing>()
  #bytes = 0

  get isEmpty(): boolean {
    return this.#entries.length === 0
  }

  get isFull(): boolean {
    return this.#bytes >= QUEUE_MIB_MAX * 2 ** 20
  }

  push({ packed, request }: Outgoing): void {
    const [nsp, uid, type, json, parts] = packed
    // Copy the binary parts, because the sender may reuse its buffers.
    const copies = parts.map((part) => part.slice())
    this.#entries.push({ packed: [nsp, uid, type, json, copies], request })
    this.#bytes += sizeOf(packed)
  }

  /** Removes and yields entries from the front, for as long as they may leave. */
  *take(mayLeave: (first: Outgoing) => boolean): Iterable<Outgoing> {
    for (let first = this.#entries.at(0); first && mayLeave(first); first = this.#entries.at(0)) {
      this.#entries.shift()
      this.#bytes -= sizeOf(first.packed)
      yield first
    }
  }
}

function sizeOf([, , , json, parts]: Packed): number {
  return parts.reduce((sum, { length }) => sum + length, ENTRY_BYTES + json.length)
}
