/** Charges the entries that a session queues beyond its reserve to the node's `BurstMemory`. */
import { RingQueue } from '../../../common/base/ring-queue.ts'
import type { BurstMemory } from '../../../common/ports/facilities/burst-memory.ts'
import { sizeOf } from '../wire/entry.ts'
import type { Entry } from './entries.ts'

/** The memory of an entry's place in one queue, and in that queue's index. */
const SLOT_BYTES = 32
/** The memory of an entry object, which all receivers of a broadcast share. */
const ENTRY_BYTES = 96
/** The memory of the `deliver` call or request that waits for an entry. */
const WAITER_BYTES = 2_048

/** A buffer of encoded entries. Even one entry keeps all of it alive, so it is charged as a whole. */
interface Charge {
  bytes: number
  slots: number
  /** The entry that was charged last, to recognize the further receivers of a broadcast. */
  last: Entry | undefined
}

const CHARGES = new WeakMap<Uint8Array, Charge>()

/** The newest entries of one session's queue, as far as they exceed its reserve. */
export class Burst {
  readonly #memory: BurstMemory
  /** The entries, oldest first, grouped by their buffer. */
  readonly #runs = new RingQueue<{ readonly charge: Charge; count: number }>()
  #count = 0

  constructor(memory: BurstMemory) {
    this.#memory = memory
  }

  /**
   * Charges an entry.
   * @param freedBytes the memory that older entries have freed for this one
   * @returns false if the node has no memory left for it
   */
  add(entry: Entry, isConnected: boolean, freedBytes: number): boolean {
    const { memory } = entry
    const known = CHARGES.get(memory)
    const neededBytes = SLOT_BYTES + costOf(entry, known)
    if (neededBytes > freedBytes && !this.#memory.admits(neededBytes, isConnected)) return false
    const charge = known ?? { bytes: 0, slots: 0, last: undefined }
    if (known === undefined) CHARGES.set(memory, charge)
    let run = this.#runs.at(this.#runs.length - 1)
    if (run?.charge !== charge) this.#runs.push((run = { charge, count: 0 }))
    // Compute the cost again, because `admits` may have released the buffer.
    const bytes = costOf(entry, charge)
    this.#memory.bytes += SLOT_BYTES + bytes
    charge.bytes += bytes
    charge.slots++
    charge.last = entry
    run.count++
    this.#count++
    return true
  }

  /** Releases the oldest entries until at most `count` are left. */
  shrinkTo(count: number): void {
    for (let run; this.#count > count && (run = this.#runs.at(0));) {
      const { charge } = run
      const released = Math.min(run.count, this.#count - count)
      this.#count -= released
      this.#memory.bytes -= released * SLOT_BYTES
      run.count -= released
      charge.slots -= released
      if (run.count === 0) this.#runs.shift()
      if (charge.slots > 0) continue
      this.#memory.bytes -= charge.bytes
      charge.bytes = 0
      charge.last = undefined
    }
  }
}

/** Returns the memory that an entry adds to what is already charged for its buffer. */
function costOf(entry: Entry, charge: Charge | undefined): number {
  if (charge?.last === entry) return 0
  const bufferBytes = charge?.last === undefined ? entry.memory.length : 0
  const binaryBytes = sizeOf(entry) - (entry.end - entry.start)
  return bufferBytes + binaryBytes + (entry.waiter === undefined ? ENTRY_BYTES : WAITER_BYTES)
}
