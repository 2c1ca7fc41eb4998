/**
 * Bounds the CURVE handshakes of a transport that run at once.
 *
 * A handshake takes about 1 ms of an I/O thread at each end. Where hundreds begin together, all of
 * them exceed their time limit, their work is lost, and they begin again.
 */
import { Slots } from './slots.ts'

/** A slot is lent for this many times as long as a handshake takes. */
const SLOT_FACTOR = 4
const SLOT_MS_MIN = 100
const SLOT_MS_MAX = 1_000
/** The weight of the last handshake in their average, as TCP has it for round trips. */
const WEIGHT = 1 / 8

/** Slots for handshakes, which are lent for a time. */
export class HandshakeSlots extends Slots {
  #averageMs = 0

  /**
   * How long a handshake may hold a slot: an address that says nothing costs no time, and others
   * need not wait for it. Where all are slow, those that run are not silent.
   */
  get slotMs(): number {
    return Math.min(SLOT_MS_MAX, Math.max(SLOT_MS_MIN, SLOT_FACTOR * this.#averageMs))
  }

  /** Notes how long a handshake took, with its slot or after it. */
  succeeded(durationMs: number): void {
    this.#averageMs += (durationMs - this.#averageMs) * WEIGHT
  }
}
