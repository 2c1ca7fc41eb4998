/**
 * An association carries the messages between two nodes, in both directions, in order and without
 * gaps. If that cannot be kept up, both ends lose it as a whole, with its streams and records.
 */
import { RingQueue } from '../../base/ring-queue.ts'
import type { DeadReason } from '../../model/dead-letter.ts'
import type { Incarnation } from '../../model/envelope.ts'
import type { Pid } from '../../model/pid.ts'
import type { Environment } from '../../ports/environment.ts'
import type { MessageLimits } from '../../ports/flow-port.ts'
import type { Bytes } from './cells.ts'
import type { Fields, Message, PacketWriter } from './packet.ts'

/** How long a peer may be away, unless a stream sets its own time. Above the longest back-off. */
export const GRACE_MS = 5_000
/** What may wait for one peer, of all streams together; the same again of requests. */
export const PEER_BYTES_MAX = 64 * 2 ** 20
/** Writers wait beyond this much in flight. Control messages may use four times as much. */
const WINDOW_PACKETS = 64
const WINDOW_BYTES = 4 * 2 ** 20
const CONTROL_SHARE = 4
/** Half of the default demand, or the first calls, leave early, so that both ends work at the same time. */
const EARLY_VALUES = 512
const EARLY_CALLS = 32
const EARLY_BYTES = 2 ** 19
/** What a queued control message is counted as, beside its value. */
const CONTROL_BYTES = 256

/** A source of messages that takes turns with the others. */
export interface Writer {
  /** Whether it waits for a turn. Only the association sets it. */
  isQueued: boolean
  /** Adds messages until the packet is full, and calls no code of the application. */
  write(packet: PacketWriter): void
  /** Called once that packet is sent: may call the application, and `schedule` another turn. */
  written(): void
}

/** Why an association has ended. */
export interface Loss {
  readonly reason: DeadReason
  readonly message: string
  /** After an orderly close: the last stream that the peer has seen. */
  readonly lastOpened?: number
}

/** Streams, topics and the directory: each keeps its own state per association. */
export interface Feature {
  opened(association: Association): void
  /** @returns false for a message that is malformed, or of another feature */
  received(association: Association, message: Message): boolean
  /**
   * Ends what cannot wait any longer for a peer that is away.
   *
   * @returns at how many milliseconds away to call again; Infinity if nothing waits
   */
  away?(association: Association, awayMs: number): number
  lost(association: Association, loss: Loss): void
  /** A peer has become reachable, or is no longer. */
  changed?(pid: Pid): void
  /** With a bus: returns whether it needs the connection to a peer. */
  uses?(pid: Pid, association: Association | undefined): boolean
}

/** Carries packets to the peer. */
export interface Carrier {
  readonly pid: Pid
  /** The limits of a value: the smaller ones of both nodes. */
  readonly limits: MessageLimits
  readonly isAway: boolean
  /** @returns the number of envelopes that the packet took */
  send(packet: Uint8Array): number
  /** Writes what was sent now, instead of at the end of the task. */
  flush?(): void
  /** Ends the association, later, because of the peer's behaviour. */
  fail(detail: string): void
}

/** The sending end: packs control messages first, and then the writers in turn. */
export class Association {
  readonly pid: Pid
  readonly incarnation: Incarnation
  readonly carrier: Carrier
  /** The number of packets that were sent, and that the peer has acknowledged. */
  sent = 0
  acknowledged = 0
  controlBytes = 0
  /** Called whenever everything is written. */
  onIdle: (() => void) | undefined
  onAcknowledged: (() => void) | undefined
  readonly #packet: PacketWriter
  readonly #environment: Pick<Environment, 'microtask'>
  readonly #control = new RingQueue<readonly [Fields, Bytes | undefined]>()
  readonly #writers = new RingQueue<Writer>()
  readonly #inFlight = new RingQueue<{ readonly envelopes: number; readonly bytes: number }>()
  #envelopes = 0
  #bytes = 0
  #isScheduled = false
  #hasSentEarly = false
  #isEnded = false

  constructor(
    carrier: Carrier,
    incarnation: Incarnation,
    packet: PacketWriter,
    environment: Pick<Environment, 'microtask'>,
  ) {
    this.pid = carrier.pid
    this.incarnation = incarnation
    this.carrier = carrier
    this.#packet = packet
    this.#environment = environment
  }

  get isIdle(): boolean {
    return this.#control.length + this.#writers.length === 0
  }

  get isEnded(): boolean {
    return this.#isEnded
  }

  /** Queues a control message. It never expires, and passes the values that wait. */
  send(fields: Fields, value?: Bytes): void {
    if (this.#isEnded) return
    if (this.controlBytes > 2 * PEER_BYTES_MAX + this.carrier.limits.maxMessageBytes) {
      this.carrier.fail('it does not read its control messages')
    }
    this.#control.push([fields, value])
    this.controlBytes += sizeOf(value)
    this.wake()
    if (this.#control.length !== EARLY_CALLS || this.#packet.count > 0 || !this.#hasRoom(1)) return
    if (this.#hasSentEarly) return
    this.#hasSentEarly = true
    this.#writeControl()
    this.#sendPacket()
    this.carrier.flush?.()
  }

  /** Gives a writer a turn. */
  schedule(writer: Writer): void {
    if (writer.isQueued || this.#isEnded) return
    writer.isQueued = true
    this.#writers.push(writer)
    this.wake()
  }

  /** Notes that only this many envelopes are still in flight. */
  settled(envelopes: number): void {
    for (let first = this.#inFlight.at(0); first !== undefined; first = this.#inFlight.at(0)) {
      if (this.#envelopes - first.envelopes < envelopes) break
      this.#inFlight.shift()
      this.#envelopes -= first.envelopes
      this.#bytes -= first.bytes
      this.acknowledged++
    }
    this.onAcknowledged?.()
    this.wake()
  }

  /** Writes what waits, at the end of this task. */
  wake(): void {
    if (this.#isScheduled || this.isIdle) return
    this.#isScheduled = true
    this.#environment.microtask(this.#flush)
  }

  /** Sends nothing from now on. @param last sent at once, if nothing else is waiting */
  end(last?: Fields): void {
    if (last !== undefined && this.isIdle && !this.carrier.isAway) {
      this.#packet.message(last)
      this.#sendPacket()
    }
    this.#isEnded = true
    this.#control.drain()
    this.#writers.drain()
  }

  readonly #flush = (): void => {
    const packet = this.#packet
    let [values, bytes] = [0, 0]
    while (!this.isIdle && this.#hasRoom(this.#control.length > 0 ? CONTROL_SHARE : 1)) {
      this.#writeControl()
      const served: Writer[] = []
      while (this.#writers.length > 0 && !packet.isFull && this.#hasRoom(1)) {
        const writer = this.#writers.shift() as Writer
        writer.isQueued = false
        writer.write(packet)
        served.push(writer)
      }
      values += packet.count
      bytes += packet.values.end
      this.#sendPacket()
      if (values >= EARLY_VALUES || bytes >= EARLY_BYTES) {
        this.carrier.flush?.()
        values = bytes = 0
      }
      for (const writer of served) writer.written()
    }
    this.#isScheduled = this.#hasSentEarly = false
    if (this.isIdle) this.onIdle?.()
  }

  #writeControl(): void {
    const packet = this.#packet
    while (this.#control.length > 0 && !packet.isFull) {
      const [fields, value] = this.#control.shift() as [Fields, Bytes | undefined]
      this.controlBytes -= sizeOf(value)
      packet.message(fields, value)
    }
  }

  #hasRoom(share: number): boolean {
    if (this.carrier.isAway) return false
    return this.#envelopes < share * WINDOW_PACKETS && this.#bytes < share * WINDOW_BYTES
  }

  #sendPacket(): void {
    const packet = this.#packet.finish()
    if (packet.length === 0) return
    const envelopes = this.carrier.send(packet)
    this.sent++
    this.#inFlight.push({ envelopes, bytes: packet.length })
    this.#envelopes += envelopes
    this.#bytes += packet.length
  }
}

function sizeOf(value: Bytes | undefined): number {
  return CONTROL_BYTES + (value === undefined ? 0 : value.end - value.start)
}
