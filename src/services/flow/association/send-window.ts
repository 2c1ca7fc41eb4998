/** The send window, which limits the data in flight to one peer. */
import { RingQueue } from '../../../common/base/ring-queue.ts'
import type { Environment } from '../../../common/ports/environment.ts'
import { LATE_ACK_DELAY_MS } from '../../../common/ports/flow-port.ts'
import { PACKET_BYTES } from './packet.ts'
import type { TurnClock } from './turn-clock.ts'

const PACKETS_MAX = 64
const BYTES_MIN = PACKET_BYTES
const BYTES_MAX = 4 * 2 ** 20
/** Control messages and small replies may use this multiple of the maximum window. */
const CONTROL_SHARE = 4
/** The target for how long a packet may queue in the network. */
const QUEUE_MS_MAX = 150
/**
 * With at most this many bytes in flight, a packet's delay is taken as the pure round-trip time.
 */
export const UNLOADED_BYTES = 4 * 1024
/** The cap on the combined event loop delay of both nodes: a third of the PING timeout. */
const TURNS_MS_MAX = 1_000
/**
 * A peer's `busy` report expires after this multiple of the reported delay. A busy peer renews it
 * in each round trip.
 */
const REPORT_TTL_FACTOR = 4

interface Packet {
  readonly envelopes: number
  readonly bytes: number
  readonly sentMs: number
  /** The bytes in flight just after this packet was sent. */
  readonly inFlightBytes: number
  /** Whether the peer may delay its acknowledgement, which then overstates the round trip. */
  readonly mayBeLate: boolean
}

/**
 * Adapts the bytes in flight to the link's speed, like LEDBAT (RFC 6817). Data in flight cannot be
 * overtaken, so a fixed window sized for a fast link would delay each call by seconds on a slow
 * link.
 *
 * Acknowledgements also wait for the event loops of both nodes. A smaller window would not shorten
 * that wait, so it is treated as part of the round trip.
 *
 * A busy process thus keeps the traffic of about 1.5 event loop turns in flight. Its calls can time
 * out if the link suddenly falls below a tenth of its speed.
 */
export class SendWindow {
  /** The numbers of packets sent and acknowledged so far. */
  sent = 0
  acknowledged = 0
  readonly #environment: Pick<Environment, 'monotonicMs'>
  readonly #turns: Pick<TurnClock, 'delayMs'> | undefined
  readonly #inFlight = new RingQueue<Packet>()
  #envelopes = 0
  #bytes = 0
  #limitBytes = 2 * BYTES_MIN
  #roundTripMs = Infinity
  /**
   * The shortest acknowledgement delay seen. Unlike `#roundTripMs`, a slow event loop never raises
   * it.
   */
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

  /**
   * Whether the bytes in flight are below the limit. Unlike `isOpen`, this ignores the envelope
   * count.
   */
  get hasRoom(): boolean {
    return this.#bytes < this.#limitBytes
  }

  /** For leak checks in tests: the bytes and envelopes still counted when nothing is in flight. */
  get idleCount(): number {
    return this.#inFlight.length === 0 ? Math.abs(this.#bytes) + Math.abs(this.#envelopes) : 0
  }

  get isOpen(): boolean {
    return this.#envelopes < PACKETS_MAX && this.hasRoom
  }

  get isOpenForControl(): boolean {
    return this.#envelopes < CONTROL_SHARE * PACKETS_MAX && this.#bytes < CONTROL_SHARE * BYTES_MAX
  }

  /** Returns whether a value of this size would block the link for too long if sent whole. */
  isTooLarge(bytes: number): boolean {
    return bytes > Math.max(this.#limitBytes, 2 * PACKET_BYTES) && this.#limitBytes < BYTES_MAX
  }

  /**
   * Records the delay that the peer's slow event loop adds to a round trip, as the peer reports it.
   */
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

  /** Handles an acknowledgement, after which `envelopes` envelopes are still in flight. */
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
    // Let the round-trip estimate rise only slowly: a longer delay may be a new route, or just a
    // stall.
    const risenMs = inFlightBytes <= UNLOADED_BYTES ? 1.25 * this.#roundTripMs + 1 : undefined
    const provenMs = Math.max(this.#roundTripMs, delayMs - (mayBeLate ? LATE_ACK_DELAY_MS : 0))
    this.#roundTripMs = Math.min(delayMs, provenMs, risenMs ?? this.#roundTripMs)
    this.#leastMs = Math.min(this.#leastMs, delayMs)
    // Add a margin to the event loop delay, because the window grows only below the target delay.
    const busyMs = this.#leastMs + turnsMs + Math.min(turnsMs / 2, QUEUE_MS_MAX)
    const targetMs = Math.max(this.#roundTripMs + QUEUE_MS_MAX, busyMs)
    const fittingBytes = (inFlightBytes * targetMs) / delayMs
    const limitBytes =
      delayMs > targetMs
        ? Math.min(this.#limitBytes, fittingBytes)
        : Math.max(
            this.#limitBytes,
            // At most double the window per round trip: a traffic shaper lets a first burst pass.
            Math.min(this.#limitBytes + bytes, 2 * inFlightBytes, fittingBytes),
          )
    this.#limitBytes = Math.min(BYTES_MAX, Math.max(BYTES_MIN, limitBytes))
  }
}
