/**
 * Limits the number of concurrent outgoing handshakes, for CURVE and TLS.
 *
 * A CURVE handshake takes about 1 ms of an I/O thread at each end. If hundreds start together, they
 * all time out, their work is lost, and they start again.
 */
import { Slots } from './slots.ts'

/** A handshake may hold its slot for this multiple of the average handshake duration. */
const SLOT_FACTOR = 4
const SLOT_MS_MIN = 100
const SLOT_MS_MAX = 1_000
/**
 * The weight of the latest handshake in the moving average, the same as TCP uses for round-trip
 * times.
 */
const WEIGHT = 1 / 8

/** A semaphore for handshakes, each of which may hold its slot only for a limited time. */
export class HandshakeSlots extends Slots {
  #averageMs = 0

  /**
   * How long a handshake may hold a slot. A silent address uses no CPU, so others need not wait for
   * it. The limit grows with the average duration, because if all handshakes are slow, they are
   * busy rather than silent.
   */
  get slotMs(): number {
    return Math.min(SLOT_MS_MAX, Math.max(SLOT_MS_MIN, SLOT_FACTOR * this.#averageMs))
  }

  /** Adds a successful handshake's duration to the average, even if it outlasted its slot. */
  succeeded(durationMs: number): void {
    this.#averageMs += (durationMs - this.#averageMs) * WEIGHT
  }
}
