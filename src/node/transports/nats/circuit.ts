/**
 * One end of a virtual connection over NATS (a *circuit*). It carries a byte stream in numbered
 * pieces, with credit-based flow control.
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
/**
 * How long to wait for the `preferred` process to answer, after another process with the same pid
 * has answered.
 */
const PREFERRED_MS = 250
/**
 * A circuit with at most this many bytes to send bypasses the uplink's window, because they may be
 * a link's PING or PONG.
 */
const UNPACED_BYTES_MAX = 4 * 1024
/** The most bytes that one connection may send in total, because stream offsets have 48 bits. */
const STREAM_BYTES_MAX = 2 ** 47
const EMPTY: Uint8Array = new Uint8Array(0)

/** The callbacks of a circuit's owner. `closed` is called once, in a separate task. */
export interface CircuitHandler {
  opened?(): void
  /** Called when the other end has granted credit, or has answered a probe. */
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

/**
 * A virtual connection over NATS. It closes at the first gap in its stream, and the session above
 * it then retransmits.
 */
export class Circuit {
  /** The suffix of the NATS subject on which this end receives. */
  readonly address: string
  /** The pid of the other end. When dialling a seed, it is `all` until the seed has answered. */
  peer: Addressee = 'all'
  /** The NATS subject on which the other end receives. */
  target = ''
  /** The address prefix of the process to prefer if two processes answer for the same pid. */
  preferred: string | undefined
  /** The number of idle checks since the last received packet. The binding increments it. */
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
  /** The bytes that were taken from the queue, but are not sent yet. */
  #chunk = EMPTY
  #sent = 0
  #sendLimit = BASE_WINDOW_BYTES
  #received = 0
  #receiveLimit = BASE_WINDOW_BYTES
  /** The recent receive rate. It is measured only once the peer has reported a backlog. */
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

  /** Handles a listener's acceptance of the dial. Only one answer is used. */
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

  /** Closes at once, and notifies the peer. */
  abort(reason: string): void {
    if (this.#phase === 'open' || this.#phase === 'lingering') {
      this.#host.broker.publish(this.target, encodePacket(PACKET.close, Buffer.from(reason)))
    }
    this.drop(reason)
  }

  /** Closes this end without notifying the peer. */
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

  /**
   * Publishes a packet to the peer. It sets a reply subject, so that the server answers "no
   * responders" if the peer is gone.
   */
  #publish(bytes: Uint8Array): void {
    const failure = this.#host.broker.publish(this.target, bytes, this.#reply)
    if (failure !== undefined) this.drop(failure)
  }

  /**
   * Sends queued bytes, as far as the peer's credit and the uplink allow.
   * @param quotaBytes the bytes that the uplink has granted, if this circuit was waiting for it
   */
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

  /**
   * Sends empty pieces while the circuit is blocked, to detect a lost message or confirm that the
   * peer is alive. The link's own PING cannot do that, because it is stuck in the queue.
   */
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
