/** Sends a node's records to one peer: all of them first, and then the changes. */
import type { Association, Greeting, OrderedWriter } from '../association/association.ts'
import { FEATURE, MESSAGE, type PacketWriter } from '../association/packet.ts'
import type { Content, Kind } from './record.ts'
import { fieldsOfGreeting, writeRecord } from './record-message.ts'

/** The records that a node owns. */
export interface OwnRecords {
  readonly own: ReadonlyMap<number, Content>
  /** Counts the changes. */
  readonly version: number
  /** The bits of `FEATURE` that the node has. */
  readonly features: number
  readonly awaitsConfirmation: boolean
  /** Whether a peer is to confirm only what its subscribers of presences have got. */
  readonly awaitsSubscribers: boolean
  /** The first version after the node's last stall, or 0. */
  readonly wokenVersion: number
}

/** Remembers only which records are unsent, so that waiting changes coalesce. */
export class RecordSender implements OrderedWriter {
  isQueued = false
  /** The version that the peer must confirm before its calls start. */
  required: number
  readonly #association: Association
  readonly #records: OwnRecords
  /** The version of the first unsent change of each ref, ascending; 0 within the snapshot. */
  readonly #unsent = new Map<number, number>()
  /** The unsent refs that no call may pass: all but presence entries, which are many and large. */
  readonly #urgent = new Set<number>()
  /** The refs of the offers that a returning peer has not got yet. */
  readonly #hidden = new Set<number>()
  /** The services whose offers are hidden from the peer. */
  #hides: 'all' | ReadonlySet<string> | undefined
  /** Until the first `mark`. */
  #greeting: Greeting | undefined
  #highestSent = 0
  #markedVersion = -1
  /** Whether the last `mark` has let the peer rest. */
  #wasUnused = false

  constructor(association: Association, records: OwnRecords, greeting: Greeting | undefined) {
    this.#association = association
    this.#records = records
    this.#greeting = greeting
    this.#hides = association.isReturning ? 'all' : undefined
    this.required = records.wokenVersion
    for (const [ref, { kind }] of records.own) this.#add(ref, kind, 0)
    association.feed(this)
  }

  get position(): number {
    return this.#records.version
  }

  get isUrgent(): boolean {
    return this.#urgent.size > 0
  }

  /** Whether the peer may be resting, although this node has come to use the association. */
  get mustTellUse(): boolean {
    return this.#wasUnused && this.#association.carrier.isUnused !== true
  }

  changed(ref: number, kind: Kind): void {
    const { own, version } = this.#records
    if (ref > this.#highestSent && !own.has(ref)) this.#remove(ref)
    else if (!this.#unsent.has(ref)) this.#add(ref, kind, version)
    this.#association.feed(this)
  }

  showOffers(except: ReadonlySet<string> | undefined): void {
    const hidden = [...this.#hidden]
    this.#hides &&= except
    this.#hidden.clear()
    for (const ref of hidden) this.changed(ref, 'offer')
  }

  /** Sends the present version, even without a change. */
  mark(): void {
    this.#association.schedule(this)
  }

  write(packet: PacketWriter): void {
    this.writeUpTo(packet, Infinity, false)
  }

  writeUpTo(packet: PacketWriter, position: number, isBehind: boolean): boolean {
    let isDone = true
    for (const ref of isBehind ? this.#urgent : this.#unsent.keys()) {
      if ((this.#unsent.get(ref) as number) > position) break
      isDone = !packet.isFull
      if (!isDone) break
      this.#remove(ref)
      this.#highestSent = Math.max(this.#highestSent, ref)
      writeRecord(packet, ref, this.#records.own.get(ref))
    }
    const { version, awaitsConfirmation } = this.#records
    const [firstUnsent = version + 1] = this.#unsent.values()
    if (firstUnsent - 1 > this.#markedVersion || this.mustTellUse) {
      const mustConfirm = awaitsConfirmation || Math.max(0, this.#markedVersion) < this.required
      this.#markedVersion = firstUnsent - 1
      this.#wasUnused = this.#association.carrier.isUnused === true
      const features = this.#records.features & ~(this.#wasUnused ? 0 : FEATURE.unused)
      const mark = [MESSAGE.mark, this.#markedVersion, mustConfirm, features]
      const greeting = fieldsOfGreeting(this.#greeting)
      const rest = this.#records.awaitsSubscribers ? [greeting[0], greeting[1], true] : greeting
      packet.message([...mark, ...rest])
      this.#greeting = undefined
    }
    return isDone
  }

  written(): void {
    if (this.#unsent.size > 0) this.#association.schedule(this)
  }

  #add(ref: number, kind: Kind, version: number): void {
    const offer = kind === 'offer' ? this.#records.own.get(ref) : undefined
    if (offer && (this.#hides === 'all' || this.#hides?.has(offer.name)))
      return void this.#hidden.add(ref)
    this.#unsent.set(ref, version)
    if (kind !== 'presence') this.#urgent.add(ref)
  }

  #remove(ref: number): void {
    this.#unsent.delete(ref)
    this.#urgent.delete(ref)
  }
}
