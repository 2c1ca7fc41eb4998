/**
 * One end of a virtual connection: a byte stream in numbered pieces, under the receiver's credit.
 */
import { escapeLines } from '../../../common/base/escape-text.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { runtime } from '../../../common/runtime/runtime.ts'
import type { Frame } from '../../../common/ports/transport.ts'
import { FrameParser } from '../net/frame-parser.ts'
import { FrameQueue } from '../net/frame-queue.ts'
import { TickTimer } from '../net/tick-timer.ts'
import type { Broker } from './broker.ts'
import { BASE_WINDOW_BYTES } from './credit.ts'
import { HEAD_BYTES, PACKET, PIECE_BYTES_MAX, type Packet, encodePacket } from './packets.ts'
import { RecentBytes } from './recent-bytes.ts'
import { type Addressee, type Self, subjectOf } from './subjects.ts'

const REASON_BYTES_MAX = 256
const STALL_PROBE_MS = 1_000
/** How long the answer of another process waits for that of the preferred one. */
const PREFERRED_MS = 250
/** This little does not wait for the uplink: it may be the PING or the PONG of a link. */
const UNPACED_BYTES_MAX = 4 * 1024
/** Offsets have 48 bits. */
const STREAM_BYTES_MAX = 2 ** 47
const EMPTY: Uint8Array = new Uint8Array(0)

/** The owner of a circuit. `closed` is called once, from a task of its own. */
export interface CircuitHandler {
  opened?(): void
  /** The other end has granted credit, or has answered a probe. */
  progressed?(): void
  frame(frame: Frame): void
  closed(reason: string, code?: string): void
}

/** What the circuits of one node share. */
export interface CircuitHost {
  readonly broker: Broker
  readonly self: Self
  remove(circuit: Circuit): void
}

/** Closes at the first gap: the session sends again what was lost. */
export class Circuit {
  /** The last tokens of the subject that reaches this end. */
  readonly address: string
  /** `all` until a seed has answered. */
  peer: Addressee = 'all'
  /** The subject that reaches the other end. */
  target = ''
  /** The prefix of the addresses of the process to open, if two processes answer. */
  preferred: string | undefined
  /** Counted by the owner, and reset by each packet. */
  silentSweeps = 0
  readonly #host: CircuitHost
  readonly #handler: CircuitHandler
  readonly #parser: FrameParser
  readonly #queue = new FrameQueue()
  #phase: 'opening' | 'open' | 'lingering' | 'closed' = 'opening'
  #reply = ''
  #linger: NodeJS.Timeout | undefined
  #stall: TickTimer | undefined
  #isScheduled = false
  /** Taken from the queue, and not yet sent. */
  #chunk = EMPTY
  #sent = 0
  #sendLimit = BASE_WINDOW_BYTES
  #received = 0
  #receiveLimit = BASE_WINDOW_BYTES
  /** Undefined until the peer has had a backlog. */
  #recent: RecentBytes | undefined
  #onQuota: ((bytes: number) => void) | undefined

  constructor(host: CircuitHost, address: string, maxPartBytes: number, handler: CircuitHandler) {
    this.#host = host
    this.address = address
    this.#handler = handler
    this.#parser = new FrameParser({ maxPartBytes }, (frame) => {
      if (this.#phase === 'open') handler.frame(frame)
    })
  }

  get unsentBytes(): number {
    return this.#queue.heldBytes
  }

  dial(peer: Addressee, listener: string): void {
    this.#setTarget(peer, listener)
    this.#publish(encodePacket(PACKET.open))
  }

  accept(peer: Pid, address: string): void {
    this.#setTarget(peer, address)
    this.#phase = 'open'
    this.#publish(encodePacket(PACKET.opened))
  }

  /** A listener has accepted. Only one answer counts. */
  opened(peer: Pid, address: string): void {
    if (this.#phase !== 'opening') return
    if (this.preferred !== undefined && !address.startsWith(this.preferred)) {
      this.#stall ??= new TickTimer(PREFERRED_MS, 2, () => {
        this.preferred = undefined
        this.opened(peer, address)
      })
      return
    }
    this.#stall?.cancel()
    this.#stall = undefined
    this.#setTarget(peer, address)
    this.#phase = 'open'
    this.#handler.opened?.()
  }

  send(frame: Frame): void {
    if (this.#phase !== 'open') return
    this.#queue.push(frame)
    if (this.#isScheduled) return
    this.#isScheduled = true
    runtime.nextTick(Circuit.#onDue, this)
  }

  receive(packet: Packet): void {
    const { type, offset, body } = packet
    this.silentSweeps = 0
    if (type === PACKET.data) this.#onData(packet)
    else if (type === PACKET.credit) {
      this.#sendLimit = Math.max(this.#sendLimit, offset)
      this.#write()
      if (this.#phase === 'open') this.#handler.progressed?.()
    } else {
      const reason = escapeLines(body.toString('utf8', 0, REASON_BYTES_MAX))
      if (type === PACKET.refuse) this.drop(`refused: ${reason}`, 'EACCES')
      else this.drop(reason === 'closed' ? 'closed by the peer' : `closed by the peer: ${reason}`)
    }
  }

  close(lingerMs: number): void {
    if (this.#phase === 'opening') this.drop('closed')
    if (this.#phase !== 'open') return
    this.#phase = 'lingering'
    this.#write()
    if (this.#phase === 'lingering')
      this.#linger = runtime.setTimeout(() => this.abort('closed'), lingerMs)
  }

  /** Closes at once, and tells the peer. */
  abort(reason: string): void {
    if (this.#phase === 'open' || this.#phase === 'lingering') {
      this.#host.broker.publish(this.target, encodePacket(PACKET.close, Buffer.from(reason)))
    }
    this.drop(reason)
  }

  /** Closes this end alone. */
  drop(reason: string, code?: string): void {
    if (this.#phase === 'closed') return
    this.#phase = 'closed'
    runtime.clearTimeout(this.#linger)
    this.#stall?.cancel()
    this.#host.broker.credit.use(-this.#heldCredit())
    this.#host.remove(this)
    runtime.setImmediate(() => this.#handler.closed(reason, code))
  }

  static #onDue(this: void, circuit: Circuit): void {
    circuit.#isScheduled = false
    circuit.#write()
  }

  #setTarget(peer: Addressee, rest: string): void {
    const { cluster, pid } = this.#host.self
    this.peer = peer
    this.target = subjectOf(cluster, pid, peer, rest)
    this.#reply = subjectOf(cluster, peer, pid, this.address)
  }

  /** With a reply subject, the server reports a peer that is gone. */
  #publish(bytes: Uint8Array): void {
    const failure = this.#host.broker.publish(this.target, bytes, this.#reply)
    if (failure !== undefined) this.drop(failure)
  }

  /** @param quotaBytes what the uplink allows, if this circuit has waited for a quota */
  #write(quotaBytes?: number): void {
    const { uplink } = this.#host.broker
    const isPaced = this.#chunk.length + this.#queue.bytes > UNPACED_BYTES_MAX
    let allowed = isPaced ? (quotaBytes ?? uplink.room) : Infinity
    const pieceBytes = Math.min(this.#host.broker.maxBytes, PIECE_BYTES_MAX) - HEAD_BYTES
    while (this.#phase !== 'closed' && (this.#chunk.length > 0 || !this.#queue.isEmpty)) {
      if (this.#sent >= STREAM_BYTES_MAX)
        return this.abort('the connection has reached its limit on total bytes sent')
      const room = Math.min(pieceBytes, this.#sendLimit - this.#sent)
      if (room <= 0) return this.#probeWhileWaiting()
      if (allowed <= 0) {
        uplink.wait((this.#onQuota ??= (bytes) => this.#write(bytes)))
        return this.#probeWhileWaiting()
      }
      if (this.#chunk.length === 0) this.#chunk = this.#queue.take()
      const chunk = this.#chunk
      const size = Math.min(chunk.length, room, allowed)
      this.#chunk = chunk.length > size ? chunk.subarray(size) : EMPTY
      this.#sendPiece(chunk.length > size ? chunk.subarray(0, size) : chunk)
      allowed -= size
      if (isPaced) uplink.sent(size)
    }
    this.#stall?.cancel()
    this.#stall = undefined
    if (this.#phase === 'lingering') this.abort('closed')
  }

  #sendPiece(piece: Uint8Array): void {
    const backlog = this.#chunk.length + this.#queue.bytes
    this.#publish(encodePacket(PACKET.data, piece, this.#sent, backlog))
    this.#sent += piece.length
  }

  /** The link's PING is stuck in the queue, so an empty piece reveals a loss, or a live peer. */
  #probeWhileWaiting(): void {
    this.#stall ??= new TickTimer(STALL_PROBE_MS, 1, () => {
      this.#stall = undefined
      this.#sendPiece(EMPTY)
      this.#write()
    })
  }

  #onData({ offset, backlog, body }: Packet): void {
    if (offset !== this.#received || this.#phase === 'opening')
      return this.abort('NATS lost a message')
    if (offset + body.length > this.#receiveLimit)
      return this.abort('the sender exceeded its flow control credit')
    const { credit } = this.#host.broker
    const held = this.#heldCredit()
    this.#received += body.length
    if (backlog > 0) this.#recent ??= new RecentBytes()
    const recent = this.#recent?.add(body.length, runtime.nowMs())
    const share = recent === undefined ? 0 : credit.shareFor(held, backlog, recent)
    const limit = this.#received + BASE_WINDOW_BYTES + share
    const isDue = limit - this.#receiveLimit >= (BASE_WINDOW_BYTES + share) / 4
    if (isDue) this.#receiveLimit = limit
    credit.use(this.#heldCredit() - held)
    if (isDue || body.length === 0)
      this.#publish(encodePacket(PACKET.credit, EMPTY, this.#receiveLimit))
    const violation = this.#parser.push(body)
    if (violation !== undefined) this.abort(`pid ${this.peer} ${violation}`)
  }

  #heldCredit(): number {
    return Math.max(0, this.#receiveLimit - this.#received - BASE_WINDOW_BYTES)
  }
}
