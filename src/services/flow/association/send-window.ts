/** How much an association keeps in flight. */
import { RingQueue } from '../../../common/base/ring-queue.ts'
import type { Environment } from '../../../common/ports/environment.ts'
import { LATE_ACK_DELAY_MS } from '../../../common/ports/flow-port.ts'
import { PACKET_BYTES } from './packet.ts'
import type { TurnClock } from './turn-clock.ts'

const PACKETS_MAX = 64
const BYTES_MIN = PACKET_BYTES
const BYTES_MAX = 4 * 2 ** 20
/** Control messages and small replies may have this many times the largest window in flight. */
const CONTROL_SHARE = 4
/** How long the window may let a packet queue in the network. */
const QUEUE_MS_MAX = 150
/** With no more in flight, a packet measures the round trip alone. */
export const UNLOADED_BYTES = 4 * 1024
/** The most that the turns of both ends count: a third of the time that a PING may take. */
const TURNS_MS_MAX = 1_000
/** For how many times its delay a peer's report counts. A busy peer reports in each round trip. */
const REPORT_TTL_FACTOR = 4

interface Packet {
  readonly envelopes: number
  readonly bytes: number
  readonly sentMs: number
  /** What was in flight once it was sent. */
  readonly inFlightBytes: number
  /** Whether the peer may delay its acknowledgement, which then overstates the round trip. */
  readonly mayBeLate: boolean
}

/**
 * Follows the speed of the link, as LEDBAT (RFC 6817) does. What is in flight cannot be passed, so
 * a fixed window that suits a fast link would delay each call by seconds on a slow one.
 *
 * An acknowledgement also waits for the event loops of both ends. A smaller window would not
 * shorten that wait, so it counts as a part of the round trip.
 *
 * A busy process thus keeps about 1.5 turns of traffic in flight, so calls can time out if the link
 * suddenly falls below a tenth of its speed.
 */
export class SendWindow {
  /** The number of packets that were sent, and that the peer has acknowledged. */
  sent = 0
  acknowledged = 0
  readonly #environment: Pick<Environment, 'monotonicMs'>
  readonly #turns: Pick<TurnClock, 'delayMs'> | undefined
  readonly #inFlight = new RingQueue<Packet>()
  #envelopes = 0
  #bytes = 0
  #limitBytes = 2 * BYTES_MIN
  #roundTripMs = Infinity
  /** The shortest delay ever seen. Unlike the round trip, it does not rise with long turns. */
  #leastMs = Infinity
  #peerDelay = { ms: 0, untilMs: 0 }

  constructor(environment: Pick<Environment, 'monotonicMs'>, turns?: Pick<TurnClock, 'delayMs'>) {
    this.#turns = turns
    this.#environment = environment
  }

  /** The round trip of the link without load; 0 until it is measured. */
  get roundTripMs(): number {
    return this.#roundTripMs === Infinity ? 0 : this.#roundTripMs
  }

  /** Whether the link could carry more bytes in a packet that leaves anyway. */
  get hasRoom(): boolean {
    return this.#bytes < this.#limitBytes
  }

  /** For tests: the bytes and envelopes that it counts although nothing is in flight. */
  get idleCount(): number {
    return this.#inFlight.length === 0 ? Math.abs(this.#bytes) + Math.abs(this.#envelopes) : 0
  }

  get isOpen(): boolean {
    return this.#envelopes < PACKETS_MAX && this.hasRoom
  }

  get isOpenForControl(): boolean {
    return this.#envelopes < CONTROL_SHARE * PACKETS_MAX && this.#bytes < CONTROL_SHARE * BYTES_MAX
  }

  /** Returns whether a value of this size would hold up the link for too long. */
  isTooLarge(bytes: number): boolean {
    return bytes > Math.max(this.#limitBytes, 2 * PACKET_BYTES) && this.#limitBytes < BYTES_MAX
  }

  /** Notes the peer's report of what its long turns add to a round trip. */
  notePeerDelay(delayMs: number): void {
    const ms = Math.min(delayMs, TURNS_MS_MAX)
    this.#peerDelay = { ms, untilMs: this.#environment.monotonicMs() + REPORT_TTL_FACTOR * ms }
  }

  add(envelopes: number, bytes: number, mayBeLate = false): void {
    this.sent++
    this.#envelopes += envelopes
    this.#bytes += bytes
    const sentMs = this.#environment.monotonicMs()
    this.#inFlight.push({ envelopes, bytes, sentMs, inFlightBytes: this.#bytes, mayBeLate })
  }

  /** Notes that only this many envelopes are still in flight. */
  settled(envelopes: number): void {
    const nowMs = this.#environment.monotonicMs()
    const peerMs = nowMs < this.#peerDelay.untilMs ? this.#peerDelay.ms : 0
    const turnsMs = Math.min(peerMs + (this.#turns?.delayMs ?? 0), TURNS_MS_MAX)
    for (let first = this.#inFlight.at(0); first !== undefined; first = this.#inFlight.at(0)) {
      if (this.#envelopes - first.envelopes < envelopes) break
      this.#inFlight.shift()
      this.#envelopes -= first.envelopes
      this.#bytes -= first.bytes
      this.acknowledged++
      this.#adapt(first, nowMs - first.sentMs, turnsMs)
    }
  }

  #adapt({ bytes, inFlightBytes, mayBeLate }: Packet, delayMs: number, turnsMs: number): void {
    // It rises slowly: a route may have changed, but one stall of a process proves nothing.
    const risenMs = inFlightBytes <= UNLOADED_BYTES ? 1.25 * this.#roundTripMs + 1 : undefined
    const provenMs = Math.max(this.#roundTripMs, delayMs - (mayBeLate ? LATE_ACK_DELAY_MS : 0))
    this.#roundTripMs = Math.min(delayMs, provenMs, risenMs ?? this.#roundTripMs)
    this.#leastMs = Math.min(this.#leastMs, delayMs)
    // The window grows only while delays stay below the target, so that needs a margin.
    const busyMs = this.#leastMs + turnsMs + Math.min(turnsMs / 2, QUEUE_MS_MAX)
    const targetMs = Math.max(this.#roundTripMs + QUEUE_MS_MAX, busyMs)
    const fittingBytes = (inFlightBytes * targetMs) / delayMs
    const limitBytes =
      delayMs > targetMs
        ? Math.min(this.#limitBytes, fittingBytes)
        : Math.max(
            this.#limitBytes,
            // It at most doubles per round trip, since a traffic shaper lets a first burst pass.
            Math.min(this.#limitBytes + bytes, 2 * inFlightBytes, fittingBytes),
          )
    this.#limitBytes = Math.min(BYTES_MAX, Math.max(BYTES_MIN, limitBytes))
  }
}
