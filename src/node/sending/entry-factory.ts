/** Turns encoded envelopes into the entries of a session. */
import type { Environment } from '../../common/ports/environment.ts'
import { COUNTED_VALUES_MIN, type Entry } from '../protocol/session/entries.ts'
import type { CoarseClock } from './coarse-clock.ts'
import type { Delivery } from './delivery.ts'
import type { EncodedEnvelope } from './envelope-encoder.ts'

/** Envelopes with a smaller `ttlMs` expire by the exact time instead of the coarse clock. */
const EXACT_CLOCK_BELOW_MS = 10_000

/** Gives each entry the time at which it expires. */
export class EntryFactory {
  readonly #environment: Environment
  readonly #clock: CoarseClock
  readonly #ttlMs: number

  /** @param ttlMs the node's default */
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
    // V8 stores a small integer in the entry itself, and a fraction in an object of its own.
    const expiresAtMs = Math.ceil(nowMs + ttlMs)
    // Few entries have further fields, each of which would cost every queued envelope 8 bytes. No
    // spread: it takes longer than all the rest.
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
