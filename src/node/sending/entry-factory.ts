/** Turns encoded envelopes into the entries of a session. */
import type { Environment } from '../../common/ports/environment.ts'
import { COUNTED_VALUES_MIN, type Entry } from '../protocol/session/entries.ts'
import type { CoarseClock } from './coarse-clock.ts'
import type { Delivery } from './delivery.ts'
import type { EncodedEnvelope } from './envelope-encoder.ts'

/**
 * Envelopes with a `ttlMs` below this use the exact clock for their expiry, instead of the cached
 * one.
 */
const EXACT_CLOCK_BELOW_MS = 10_000

/** Creates queue entries, and computes their expiry times. */
export class EntryFactory {
  readonly #environment: Environment
  readonly #clock: CoarseClock
  readonly #ttlMs: number

  /** @param ttlMs the node's default time to live */
  constructor(environment: Environment, clock: CoarseClock, ttlMs: number) {
    this.#environment = environment
    this.#clock = clock
    this.#ttlMs = ttlMs
  }

  create(
    { entry: body, binaries, ttlMs, toIncarnation }: EncodedEnvelope,
    waiter: Delivery | undefined,
  ): Entry {
    const { memory, start, end, values } = body
    const isLongLived = ttlMs >= EXACT_CLOCK_BELOW_MS
    const nowMs = isLongLived ? this.#clock.nowMs() : this.#environment.monotonicMs()
    const expectsExpiry = !isLongLived && ttlMs < this.#ttlMs
    // Round to an integer, which V8 stores inline. A fraction would need a separate heap object.
    const expiresAtMs = Math.ceil(nowMs + ttlMs)
    // Add optional fields only when needed, because each costs 8 bytes per queued envelope. Avoid
    // object spread, which takes longer than the rest of this function.
    if (values >= COUNTED_VALUES_MIN || binaries !== undefined) {
      const entry = { memory, start, end, expiresAtMs, waiter, values, expectsExpiry }
      const counted = binaries === undefined ? entry : Object.assign(entry, { binaries })
      return toIncarnation === undefined ? counted : Object.assign(counted, { toIncarnation })
    }
    if (expectsExpiry) {
      const entry = { memory, start, end, expiresAtMs, waiter, expectsExpiry }
      return toIncarnation === undefined ? entry : Object.assign(entry, { toIncarnation })
    }
    return toIncarnation === undefined
      ? { memory, start, end, expiresAtMs, waiter }
      : { memory, start, end, expiresAtMs, waiter, toIncarnation }
  }
}
