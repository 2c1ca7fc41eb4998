/**
 * Carries the packets and notes of one replica, within the message limits of both ends.
 *
 *     { raft, identity, message, version, origin, limits? }    a packet
 *     { raft, note }                                           see `notes.ts`
 *     { raft, piece: [id, offset, size, bytes] }               part of the encoded form of either
 *
 * Blocks are sized to fit. Pieces are for a peer with lower limits, and for a log that was written
 * under higher ones. A peer whose packets lack `version` understands packets only.
 */
import { isBytes } from '../base/built-ins.ts'
import type { Origin } from '../consensus/raft/origin.ts'
import {
  BLOCK_FRAME,
  FRAME_BYTES,
  FRAME_VALUES,
  type MessageLimits,
  fits,
  lowerLimits,
} from './message-budget.ts'
import { type Fields, isCount } from '../base/fields.ts'
import { type Note, isNote } from './notes.ts'
import { type Packet, decodePacket, encodePacket, isPacketOf } from '../consensus/raft/packet.ts'
import { DEFAULT_LIMITS } from '../model/limits.ts'
import type { Mailbox } from '../ports/mailbox.ts'
import type { Pid } from '../model/pid.ts'
import type { Raft } from '../consensus/raft/raft-state.ts'
import type { RaftMessage } from '../consensus/raft/raft-message.ts'
import { messagePack } from '../codec/message-pack.ts'
import { recordOf } from '../consensus/raft/identity.ts'

/** What has arrived. */
export type Arrival =
  | {
      readonly type: 'packet'
      readonly packet: Packet
      readonly version: number | undefined
      readonly origin?: Origin | undefined
    }
  | { readonly type: 'note'; readonly note: Note }
  | { readonly type: 'invalid' }

/** A message of which some pieces have arrived. */
interface Assembly {
  readonly id: number
  readonly bytes: Uint8Array
  end: number
}

const INVALID = { type: 'invalid' } as const
const PIECE_FRAME_BYTES = 48
/** More than the largest packet. */
const ASSEMBLY_BYTES_MAX = 4 * 1024 * 1024
const codec = messagePack()

/** The traffic of one replica. */
export class GroupLink {
  readonly #mailbox: Pick<Mailbox, 'outbox' | 'links'>
  readonly #group: string
  readonly #raft: Raft
  readonly #limits: MessageLimits
  /** What every packet says about its sender. */
  readonly #about: Fields
  /** The limits towards each peer that understands notes and pieces. */
  readonly #peers = new Map<Pid, MessageLimits>()
  /** The peers whose packets have an origin. They know the note `threw`. */
  readonly #withOrigin = new Set<Pid>()
  readonly #assemblies = new Map<Pid, Assembly>()
  #lastId: number

  constructor(
    mailbox: Pick<Mailbox, 'outbox' | 'links'>,
    group: string,
    raft: Raft,
    own: MessageLimits,
  ) {
    this.#mailbox = mailbox
    this.#group = group
    this.#raft = raft
    this.#limits = lowerLimits(own, DEFAULT_LIMITS)
    const { maxMessageBytes: bytes, maxMessageValues: values } = this.#limits
    const isLow = bytes < DEFAULT_LIMITS.maxMessageBytes || values < DEFAULT_LIMITS.maxMessageValues
    const { version } = raft.tuning
    this.#about = isLow ? { version, limits: [bytes, values] } : { version }
    this.#lastId = recordOf(raft.identity).incarnation
  }

  /** Returns a number that this replica has not used, also before a restart. */
  newId(): number {
    return ++this.#lastId
  }

  send(to: Pid, message: RaftMessage): void {
    const packet = encodePacket({ raft: this.#group, identity: this.#raft.identity, message })
    const limits = this.#peers.get(to) ?? this.#limits
    Object.assign(packet, this.#about, { origin: this.#raft.origin })
    if (this.#surelyFits(message, limits)) this.#post(to, packet)
    else this.#sendMeasured(to, packet, limits)
  }

  /** Sends a note, if the peer has shown that it understands it. Returns whether it was sent. */
  note(to: Pid, note: Note): boolean {
    const limits = this.#peers.get(to)
    if (limits === undefined || this.#raft.foreigners.has(to)) return false
    if (note.type === 'threw' && !this.#withOrigin.has(to)) return false
    this.#sendMeasured(to, { raft: this.#group, note }, limits)
    return true
  }

  reaches(pid: Pid): boolean {
    return this.#mailbox.links.value.get(pid)?.state === 'up'
  }

  /** Sends a packet that says who this replica is, and changes nothing. */
  greet(to: Pid): void {
    if (!this.#mailbox.links.value.has(to)) return
    this.send(to, { type: 'introduction', hasLog: true, members: [], replicaId: 0 })
  }

  /** The peer may come back with another release, or other limits. */
  forget(pid: Pid): void {
    this.#peers.delete(pid)
    this.#assemblies.delete(pid)
  }

  /** Returns what a message is; undefined if it is not for this group, or pieces are missing. */
  receive(from: Pid, msg: unknown): Arrival | undefined {
    if (!isPacketOf(this.#group, msg)) return undefined
    const { piece } = msg
    return Array.isArray(piece) ? this.#assemble(from, piece) : this.#decode(from, msg)
  }

  #decode(from: Pid, msg: Fields): Arrival {
    const { note, version, limits, origin } = msg
    if (isNote(note)) return { type: 'note', note }
    const packet = decodePacket(msg)
    if (packet === undefined) return INVALID
    if (!isCount(version)) {
      this.#peers.delete(from)
      return { type: 'packet', packet, version: undefined }
    }
    this.#peers.set(from, Array.isArray(limits) ? this.#limitsWith(limits) : this.#limits)
    if (!Array.isArray(origin) || !origin.every(isCount)) {
      this.#withOrigin.delete(from)
      return { type: 'packet', packet, version }
    }
    this.#withOrigin.add(from)
    return { type: 'packet', packet, version, origin }
  }

  #limitsWith([maxMessageBytes, maxMessageValues]: readonly unknown[]): MessageLimits {
    if (!isCount(maxMessageBytes) || !isCount(maxMessageValues)) return this.#limits
    return lowerLimits(this.#limits, { maxMessageBytes, maxMessageValues })
  }

  #assemble(from: Pid, [id, offset, size, bytes]: readonly unknown[]): Arrival | undefined {
    const isValid = isCount(id) && isCount(offset) && isCount(size) && isBytes(bytes)
    if (!isValid || size > ASSEMBLY_BYTES_MAX || offset + bytes.length > size) return INVALID
    if (offset === 0) this.#assemblies.set(from, { id, bytes: new Uint8Array(size), end: 0 })
    const whole = this.#assemblies.get(from)
    // A piece was lost, and the message with it.
    if (whole?.id !== id || whole.end !== offset || whole.bytes.length !== size) return undefined
    whole.bytes.set(bytes, offset)
    whole.end += bytes.length
    if (whole.end < size) return undefined
    this.#assemblies.delete(from)
    try {
      const msg = codec.decode(whole.bytes, 0, size)
      return isPacketOf(this.#group, msg) ? this.#decode(from, msg) : INVALID
    } catch {
      return INVALID
    }
  }

  /** Spares the frequent messages a second encoding. */
  #surelyFits(message: RaftMessage, limits: MessageLimits): boolean {
    if ('change' in message || 'voters' in message || 'members' in message) return false
    const numbers = this.#raft.identity.incarnations.length + this.#raft.origin.length
    let bytes = FRAME_BYTES + 3 * this.#group.length + 9 * numbers
    let values = FRAME_VALUES + numbers
    if ('bytes' in message) bytes += message.bytes.length
    if (message.type === 'append-request') {
      for (const block of message.blocks) bytes += BLOCK_FRAME.bytes + block.bytes.length
      values += BLOCK_FRAME.values * message.blocks.length
    }
    return bytes <= limits.maxMessageBytes && values <= limits.maxMessageValues
  }

  #sendMeasured(to: Pid, msg: Fields, limits: MessageLimits): void {
    const step = limits.maxMessageBytes - PIECE_FRAME_BYTES - 3 * this.#group.length
    // If not even a piece fits, the dead letter says why.
    if (step < 1 || fits(msg, limits)) {
      this.#post(to, msg)
      return
    }
    const { memory, start, end } = codec.encode(msg, 0)
    const whole = memory.subarray(start, end)
    const id = this.newId()
    for (let offset = 0; offset < whole.length; offset += step) {
      const piece = [id, offset, whole.length, whole.subarray(offset, offset + step)]
      this.#post(to, { raft: this.#group, piece })
    }
  }

  #post(pid: Pid, msg: Fields): void {
    // The queue of a peer that is down would fill with what is outdated once it is back.
    if (this.#mailbox.links.value.get(pid)?.state === 'down') return
    this.#mailbox.outbox.next({ pid, msg, ttlMs: this.#raft.tuning.electionTimeoutMs })
  }
}
