/**
 * Limits the bytes in flight to the NATS server. Every ping of the process queues behind them, so a
 * longer queue would make a slow connection look dead.
 */
import { runtime } from '../../../common/runtime/runtime.ts'
import { RecentBytes } from './recent-bytes.ts'

const WINDOW_BYTES_MIN = 256 * 1024
const WINDOW_BYTES_MAX = 4 * 2 ** 20
const QUOTA_BYTES_MIN = 16 * 1024

/** A callback that sends up to about `bytes`, and calls `Uplink.wait` again if it has more. */
export type Writer = (bytes: number) => void

/**
 * A send window towards the NATS server, which grows with the rate at which the server confirms
 * data. Writers that find it full wait in order, and each then gets a quota of bytes.
 */
export class Uplink {
  unconfirmedBytes = 0
  readonly #flush: () => Promise<boolean>
  readonly #confirmed = new RecentBytes()
  readonly #waiting = new Set<Writer>()
  #windowBytes = WINDOW_BYTES_MIN
  #bytesSinceFlush = 0

  /** @param flush resolves with whether the server has everything sent so far */
  constructor(flush: () => Promise<boolean>) {
    this.#flush = flush
  }

  /** The number of bytes that a writer may send now, without waiting for a quota. */
  get room(): number {
    if (this.#waiting.size > 0) return 0
    if (this.unconfirmedBytes < WINDOW_BYTES_MIN) this.#measure(0)
    return this.#windowBytes - this.unconfirmedBytes
  }

  /**
   * Queues a writer until it gets a quota. Call it only if there is no room, or after using up a
   * quota.
   */
  wait(writer: Writer): void {
    this.#waiting.add(writer)
  }

  sent(bytes: number): void {
    this.unconfirmedBytes += bytes
    this.#bytesSinceFlush += bytes
    if (this.#bytesSinceFlush < WINDOW_BYTES_MIN / 2) return
    const flushed = this.#bytesSinceFlush
    this.#bytesSinceFlush = 0
    void this.#flush().then((isFlushed) => {
      this.unconfirmedBytes -= flushed
      this.#measure(isFlushed ? flushed : 0)
      this.#grantQuotas()
    })
  }

  #measure(bytes: number): void {
    const recent = this.#confirmed.add(bytes, runtime.nowMs())
    this.#windowBytes = Math.min(WINDOW_BYTES_MIN + recent, WINDOW_BYTES_MAX)
  }

  #grantQuotas(): void {
    for (const writer of this.#waiting) {
      const room = this.#windowBytes - this.unconfirmedBytes
      if (room <= 0) return
      const share = Math.min(room, Math.floor(this.#windowBytes / this.#waiting.size))
      this.#waiting.delete(writer)
      writer(Math.max(QUOTA_BYTES_MIN, share))
    }
  }
}
