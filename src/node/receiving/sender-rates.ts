/** The rates at which an inbox takes messages of each sender. */
import { type Limits, UNLIMITED_PER_SECOND } from '../../common/model/limits.ts'
import type { Pid } from '../../common/model/pid.ts'
import { TokenBucket } from '../../common/base/token-bucket.ts'

/** What a second allows may be taken at once, but no message more. */
const BURST_MS = 1_000

/** What one sender has used of its rates, as one inbox sees it. */
export class SenderRate {
  /**
   * From when on the next message may be taken. Only this inbox's own messages move it, so that
   * inboxes with a shared rate take turns.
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

/** The limits of every sender. */
export type SenderRateLimits = Pick<Limits, 'maxMessagesPerSecond' | 'maxBytesPerSecond'>

/** The rates of all senders, by pid: a sender that connects again has the same. */
export class SenderRates {
  readonly #limits: SenderRateLimits
  readonly #isLimited: boolean
  readonly #rates = new Map<Pid, SenderRate>()
  readonly #shared: SenderRates | undefined

  /** @param shared the rates that this inbox uses together with others */
  constructor(limits: SenderRateLimits, shared?: SenderRates) {
    this.#shared = shared
    const { maxMessagesPerSecond, maxBytesPerSecond } = limits
    this.#limits = limits
    this.#isLimited = Math.min(maxMessagesPerSecond, maxBytesPerSecond) < UNLIMITED_PER_SECOND
  }

  /** Returns the rate of a sender; undefined where there is no limit. */
  of(pid: Pid): SenderRate | undefined {
    if (!this.#isLimited) return undefined
    let rate = this.#rates.get(pid)
    if (rate === undefined)
      this.#rates.set(pid, (rate = new SenderRate(this.#limits, this.#shared?.of(pid))))
    return rate
  }
}
