/** Sends a node's records to one peer: all of them first, and then the changes. */
import type { Association, Writer } from '../association/association.ts'
import { FEATURES, MESSAGE, type PacketWriter } from '../association/packet.ts'
import type { Content } from './record.ts'
import { writeRecord } from './record-message.ts'

/** The records that a node owns. */
export interface OwnRecords {
  readonly own: ReadonlyMap<number, Content>
  /** Counts the changes. */
  readonly version: number
  readonly awaitsConfirmation: boolean
}

/** Remembers only which records are unsent, so that waiting changes coalesce. */
export class RecordSender implements Writer {
  isQueued = false
  readonly #association: Association
  readonly #records: OwnRecords
  /** The version of the first unsent change of each ref, ascending; 0 within the snapshot. */
  readonly #unsent = new Map<number, number>()
  #highestSent = 0

  constructor(association: Association, records: OwnRecords) {
    this.#association = association
    this.#records = records
    for (const ref of records.own.keys()) this.#unsent.set(ref, 0)
    association.schedule(this)
  }

  changed(ref: number): void {
    const { own, version } = this.#records
    if (ref > this.#highestSent && !own.has(ref)) this.#unsent.delete(ref)
    else if (!this.#unsent.has(ref)) this.#unsent.set(ref, version)
    this.#association.schedule(this)
  }

  /** Sends the present version, even without a change. */
  mark(): void {
    this.#association.schedule(this)
  }

  write(packet: PacketWriter): void {
    let complete = this.#records.version
    for (const [ref, version] of this.#unsent) {
      if (packet.isFull) {
        complete = version - 1
        break
      }
      this.#unsent.delete(ref)
      this.#highestSent = Math.max(this.#highestSent, ref)
      writeRecord(packet, ref, this.#records.own.get(ref))
    }
    if (complete >= 0)
      packet.message([MESSAGE.mark, complete, this.#records.awaitsConfirmation, FEATURES])
  }

  written(): void {
    if (this.#unsent.size > 0) this.#association.schedule(this)
  }
}
