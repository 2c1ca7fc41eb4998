/**
 * Carries a replica's packets (Raft messages) and notes (other messages), within the message limits
 * of both ends.
 *
 *     { raft, identity, message, version, origin, limits?, pace? }    a packet
 *     { raft, note }                                                  see `notes.ts`
 *     { raft, piece: [id, offset, size, bytes] }                      part of the encoded form of either
 *
 * Blocks of entries are normally sized to fit into one message. A message is split into pieces for
 * a slow link, for a peer with lower limits, or if the log was written under higher limits. A peer
 * whose packets lack `version` understands packets only.
 */
import type { SchedulerLike } from 'rxjs'
import { isBytes } from '../../../common/base/built-ins.ts'
import type { Origin } from '../../consensus/raft/origin.ts'
import {
  BLOCK_FRAME,
  FRAME_BYTES,
  FRAME_VALUES,
  type MessageLimits,
  fits,
  lowerLimits,
} from './message-budget.ts'
import { type Fields, isCount } from '../../../common/base/fields.ts'
import { type Note, isNote } from './notes.ts'
import {
  type Packet,
  decodePacket,
  encodeMessage,
  isPacketOf,
} from '../../consensus/raft/packet.ts'
import { DEFAULT_LIMITS } from '../../../common/model/limits.ts'
import type { Mailbox } from '../../../common/ports/mailbox.ts'
import { PacedLane, type Parcel } from './paced-lane.ts'
import { ownSyncMs } from '../../consensus/raft/pace.ts'
import { hindranceOf } from '../../consensus/raft/election.ts'
import { servicesOf } from '../../../common/ports/node-services.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { HINDRANCES, type PeerPace, type Raft } from '../../consensus/raft/raft-state.ts'
import type { RaftMessage } from '../../consensus/raft/raft-message.ts'
import { messagePack } from '../../../common/codec/message-pack.ts'
import { recordOf } from '../../consensus/raft/identity.ts'
import { unmarked } from '../../../common/runtime/awaited-calls.ts'

/** A complete received message. */
export type Arrival =
  | {
      readonly type: 'packet'
      readonly packet: Packet
      readonly version: number
      readonly origin: Origin
      readonly pace?: PeerPace | undefined
    }
  | { readonly type: 'note'; readonly note: Note }
  | { readonly type: 'invalid' }

/** A message that is being reassembled from its pieces. */
interface Assembly {
  readonly id: number
  readonly bytes: Uint8Array
  readonly sinceMs: number
  end: number
}

const INVALID = { type: 'invalid' } as const
const PIECE_FRAME_BYTES = 48
/** Maximum size of a reassembled message. It exceeds the largest packet. */
const ASSEMBLY_BYTES_MAX = 4 * 1024 * 1024
const FIXED_PIECE_BYTES = 16 * 1024
const WINDOW_BYTES_MAX = 8 * 1024 * 1024
const codec = messagePack()

/** The dependencies and callbacks of a `GroupLink`. */
export interface LinkSetup {
  readonly mailbox: Pick<Mailbox, 'outbox' | 'links'>
  readonly group: string
  readonly limits: MessageLimits
  readonly scheduler: SchedulerLike
  /** Called when a piece arrives from a peer, or the peer acknowledges part of a long backlog. */
  onHeard(pid: Pid): void
}

/** Sends and receives the messages of one replica. */
export class GroupLink {
  /** When a slow transfer to or from a peer last made progress. */
  movedMs = -Infinity
  readonly #setup: LinkSetup
  readonly #mailbox: Pick<Mailbox, 'outbox' | 'links'>
  readonly #group: string
  readonly #raft: Raft
  readonly #limits: MessageLimits
  /**
   * This node's message limits, if they are below the defaults. They are then included in every
   * packet.
   */
  readonly #lowLimits: readonly [bytes: number, values: number] | undefined
  /** The message limits for each peer that has sent a packet. */
  readonly #peers = new Map<Pid, MessageLimits>()
  readonly #assemblies = new Map<Pid, Assembly>()
  readonly #lanes = new Map<Pid, PacedLane>()
  #lastId: number

  constructor(setup: LinkSetup, raft: Raft) {
    const { mailbox, group, limits: own } = setup
    this.#setup = setup
    this.#mailbox = mailbox
    this.#group = group
    this.#raft = raft
    this.#limits = lowerLimits(own, DEFAULT_LIMITS)
    const { maxMessageBytes: bytes, maxMessageValues: values } = this.#limits
    const isLow = bytes < DEFAULT_LIMITS.maxMessageBytes || values < DEFAULT_LIMITS.maxMessageValues
    this.#lowLimits = isLow ? [bytes, values] : undefined
    this.#lastId = recordOf(raft.identity).incarnation
  }

  /** Returns an id that this replica has never used, not even before a restart. */
  newId(): number {
    return ++this.#lastId
  }

  send(to: Pid, message: RaftMessage): void {
    const raft = this.#raft
    const nowMs = this.#setup.scheduler.now()
    const packet: Record<string, unknown> = {
      raft: this.#group,
      identity: raft.identity,
      message: encodeMessage(message),
      version: raft.tuning.version,
      origin: raft.origin,
    }
    if (this.#lowLimits !== undefined) packet['limits'] = this.#lowLimits
    const syncMs = Math.round(ownSyncMs(raft, nowMs))
    const hindrance = hindranceOf(raft, nowMs) ?? null
    if (syncMs > 0 || hindrance !== null) packet['pace'] = [syncMs, hindrance]
    const limits = this.#peers.get(to) ?? this.#limits
    const parcel = { msg: packet, bytes: dataBytesOf(message) }
    const isHeartbeat = message.type === 'append-request' && parcel.bytes === 0
    if (this.#surelyFits(message, limits)) this.#enqueue(to, parcel, isHeartbeat, nowMs)
    else this.#sendMeasured(to, parcel, limits)
  }

  /**
   * Runs `work` once the send queue for a peer is empty. A later call replaces the pending `work`.
   */
  whenFree(to: Pid, work: (windowBytes: number) => void): void {
    const lane = this.#lanes.get(to)
    if (lane === undefined) work(Infinity)
    else lane.whenEmpty(work)
  }

  close(): void {
    for (const lane of this.#lanes.values()) lane.close()
  }

  /**
   * Sends a note, if the peer has sent a packet and has no folder from a different group.
   * Returns whether it was sent.
   */
  note(to: Pid, note: Note): boolean {
    const limits = this.#peers.get(to)
    if (limits === undefined || this.#raft.foreigners.has(to)) return false
    const bytes = 'bytes' in note ? note.bytes.length : 0
    this.#sendMeasured(to, { msg: { raft: this.#group, note }, bytes }, limits)
    return true
  }

  reaches(pid: Pid): boolean {
    return this.#mailbox.links.value.get(pid)?.state === 'up'
  }

  /** Sends an `introduction` packet, so that the peer can send notes to this replica. */
  greet(to: Pid): void {
    if (!this.#mailbox.links.value.has(to)) return
    this.send(to, { type: 'introduction', hasLog: true, members: [], replicaId: 0 })
  }

  /**
   * Drops a peer's pending messages and forgets its limits, because it may come back with
   * different limits.
   */
  forget(pid: Pid): void {
    this.#peers.delete(pid)
    this.#assemblies.delete(pid)
    this.#lanes.get(pid)?.close()
    this.#lanes.delete(pid)
  }

  /**
   * Decodes a received message. Returns undefined if it is for another group, or if pieces of it
   * are missing.
   */
  receive(from: Pid, msg: unknown): Arrival | undefined {
    if (!isPacketOf(this.#group, msg)) return undefined
    const { piece } = msg
    return Array.isArray(piece) ? this.#assemble(from, piece) : this.#decode(from, msg)
  }

  #decode(from: Pid, msg: Fields): Arrival {
    const { note, version, limits, origin } = msg
    if (isNote(note)) return { type: 'note', note }
    const packet = decodePacket(msg)
    const hasOrigin = Array.isArray(origin) && origin.every(isCount)
    if (packet === undefined || !isCount(version) || !hasOrigin) return INVALID
    const pace = paceOf(msg['pace'], this.#lanes.get(from)?.roundTripMs ?? 0)
    this.#peers.set(from, Array.isArray(limits) ? this.#limitsWith(limits) : this.#limits)
    return { type: 'packet', packet, version, origin, pace }
  }

  #limitsWith([maxMessageBytes, maxMessageValues]: readonly unknown[]): MessageLimits {
    if (!isCount(maxMessageBytes) || !isCount(maxMessageValues)) return this.#limits
    return lowerLimits(this.#limits, { maxMessageBytes, maxMessageValues })
  }

  #assemble(from: Pid, [id, offset, size, bytes]: readonly unknown[]): Arrival | undefined {
    const isValid = isCount(id) && isCount(offset) && isCount(size) && isBytes(bytes)
    if (!isValid || size > ASSEMBLY_BYTES_MAX || offset + bytes.length > size) return INVALID
    const nowMs = this.#setup.scheduler.now()
    if (offset === 0) {
      this.#assemblies.set(from, { id, bytes: new Uint8Array(size), sinceMs: nowMs, end: 0 })
    }
    const whole = this.#assemblies.get(from)
    // Drop the message if an earlier piece was lost.
    if (whole?.id !== id || whole.end !== offset || whole.bytes.length !== size) return undefined
    whole.bytes.set(bytes, offset)
    whole.end += bytes.length
    if (nowMs >= whole.sinceMs + this.#raft.tuning.heartbeatMs) this.movedMs = nowMs
    this.#setup.onHeard(from)
    if (whole.end < size) return undefined
    this.#assemblies.delete(from)
    try {
      const msg = codec.decode(whole.bytes, 0, size)
      return isPacketOf(this.#group, msg) ? this.#decode(from, msg) : INVALID
    } catch {
      return INVALID
    }
  }

  /**
   * Returns whether a message is sure to fit, by a cheap estimate that saves encoding frequent
   * messages twice.
   */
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

  #sendMeasured(to: Pid, parcel: Parcel, limits: MessageLimits): void {
    const nextPiece = fits(parcel.msg, limits) ? undefined : this.#split(parcel.msg, limits)
    if (nextPiece === undefined) return this.#enqueue(to, parcel, false)
    // Use small pieces, because the `PacedLane` cannot split a piece again.
    for (let piece; (piece = nextPiece(FIXED_PIECE_BYTES));) this.#enqueue(to, piece, false)
  }

  /**
   * Returns a function that cuts a message into pieces. Returns undefined if the message is a piece
   * itself, or if not even a piece fits. An oversized message then becomes a dead letter that
   * explains why.
   */
  #split(
    msg: Fields,
    limits: MessageLimits,
  ): ((bytesMax: number) => Parcel | undefined) | undefined {
    const step = limits.maxMessageBytes - PIECE_FRAME_BYTES - 3 * this.#group.length
    if (step < 1 || 'piece' in msg) return undefined
    const { memory, start, end } = codec.encode(msg, 0)
    const whole = memory.subarray(start, end)
    const id = this.newId()
    let offset = 0
    return (bytesMax) => {
      const bytes = whole.subarray(offset, offset + Math.min(step, bytesMax))
      const piece = [id, offset, whole.length, bytes]
      offset += bytes.length
      return bytes.length === 0
        ? undefined
        : { msg: { raft: this.#group, piece }, bytes: bytes.length }
    }
  }

  #enqueue(pid: Pid, parcel: Parcel, isHeartbeat: boolean, nowMs?: number): void {
    // Drop messages to a peer that is down. They would fill its queue, and be stale when it
    // returns.
    if (this.#mailbox.links.value.get(pid)?.state === 'down') return
    const lane = this.#lanes.get(pid) ?? this.#openLane(pid)
    if (lane !== undefined) return lane.send(parcel, isHeartbeat, nowMs)
    this.#mailbox.outbox.next({ pid, msg: parcel.msg, ttlMs: this.#raft.tuning.electionTimeoutMs })
  }

  /**
   * Opens the paced send queue for a peer. Returns undefined for a user-made mailbox without
   * `NodeServices`, whose traffic must go through its own outbox.
   */
  #openLane(pid: Pid): PacedLane | undefined {
    const services = servicesOf(this.#mailbox)
    if (services === undefined) return undefined
    const mailbox = this.#mailbox as Mailbox
    const { electionTimeoutMs } = this.#raft.tuning
    const lane = new PacedLane({
      electionTimeoutMs,
      windowBytesMax: Math.min(WINDOW_BYTES_MAX, services.limits.bufBytes / 2),
      nowMs: () => this.#setup.scheduler.now(),
      schedule: (work, delayMs) => this.#setup.scheduler.schedule(work, delayMs),
      post: (msg, done) => {
        const envelope = { pid, msg, ttlMs: electionTimeoutMs }
        if (done === undefined) return mailbox.outbox.next(envelope)
        // Never unsubscribe, because that would cancel the envelope. The delivery ends when the
        // node closes, at the latest.
        unmarked(mailbox.deliver(envelope)).subscribe({
          complete: () => done(true),
          error: () => done(false),
        })
      },
      split: (msg) => {
        const limits = this.#peers.get(pid)
        return limits && this.#split(msg, limits)
      },
      onMoved: () => this.#onMoved(pid),
    })
    this.#lanes.set(pid, lane)
    return lane
  }

  #onMoved(pid: Pid): void {
    this.movedMs = this.#setup.scheduler.now()
    this.#setup.onHeard(pid)
  }
}

function dataBytesOf(message: RaftMessage): number {
  if (message.type !== 'append-request') return 'bytes' in message ? message.bytes.length : 0
  let sum = 0
  for (const { bytes } of message.blocks) sum += BLOCK_FRAME.bytes + bytes.length
  return sum
}

/** Decodes a packet's `pace` field. */
function paceOf(said: unknown, roundTripMs: number): PeerPace {
  const [syncMs, hindrance]: readonly unknown[] = Array.isArray(said) ? said : []
  return {
    roundTripMs,
    syncMs: isCount(syncMs) ? syncMs : 0,
    hindrance: hindrance === undefined ? undefined : HINDRANCES.find((one) => one === hindrance),
  }
}
