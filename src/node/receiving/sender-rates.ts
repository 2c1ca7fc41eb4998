/** The per-sender rate limits of an inbox. */
import { type Limits, UNLIMITED_PER_SECOND } from '../../common/model/limits.ts'
import type { Pid } from '../../common/model/pid.ts'
import { TokenBucket } from '../../common/base/token-bucket.ts'

/** The burst size: one second's allowance may be used at once, but not one message more. */
const BURST_MS = 1_000

/** One sender's rate limit state in one inbox. */
export class SenderRate {
  /**
   * When the next message may be taken. Only this inbox's messages update it, so that inboxes that
   * share a limit take turns.
   */
  readyMs = -Infinity
  readonly #messages: TokenBucket
  readonly #bytes: TokenBucket

  constructor({ maxMessagesPerSecond, maxBytesPerSecond }: SenderRateLimits, shared?: SenderRate) {
    const burstMs = BURST_MS - 1_000 / maxMessagesPerSecond
    this.#messages = shared ? shared.#messages : new TokenBucket(maxMessagesPerSecond, burstMs)
    this.#bytes = shared ? shared.#bytes : new TokenBucket(maxBytesPerSecond, BURST_MS)
  }

  spend(bytes: number, nowMs: number): void {
    this.#messages.spend(1, nowMs)
    this.#bytes.spend(bytes, nowMs)
    this.readyMs = Math.max(this.#messages.readyMs, this.#bytes.readyMs)
  }
}

export type SenderRateLimits = Pick<Limits, 'maxMessagesPerSecond' | 'maxBytesPerSecond'>

/** The rate limit state of all senders, keyed by pid, so that reconnecting does not reset it. */
export class SenderRates {
  readonly #limits: SenderRateLimits
  readonly #isLimited: boolean
  readonly #rates = new Map<Pid, SenderRate>()
  readonly #shared: SenderRates | undefined

  /** @param shared the rate limits to share with other inboxes */
  constructor(limits: SenderRateLimits, shared?: SenderRates) {
    this.#shared = shared
    const { maxMessagesPerSecond, maxBytesPerSecond } = limits
    this.#limits = limits
    this.#isLimited = Math.min(maxMessagesPerSecond, maxBytesPerSecond) < UNLIMITED_PER_SECOND
  }

  /** Returns a sender's rate limit state; undefined if no limit is configured. */
  of(pid: Pid): SenderRate | undefined {
    if (!this.#isLimited) return undefined
    let rate = this.#rates.get(pid)
    if (rate === undefined)
      this.#rates.set(pid, (rate = new SenderRate(this.#limits, this.#shared?.of(pid))))
    return rate
  }
}
