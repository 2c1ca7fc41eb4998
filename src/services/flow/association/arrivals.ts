/** Handles one peer's messages in order, even if emitting them takes several event loop turns. */
import { RingQueue } from '../../../common/base/ring-queue.ts'
import type { TimeSlicer } from '../time-slicer.ts'
import type { Message } from './packet.ts'

/** The longest that a message waits for earlier ones to be emitted. It then overtakes them. */
export const WAIT_MS_MAX = 150

/** The callbacks and the time slicer that `Arrivals` uses to handle messages. */
export interface ArrivalHost {
  readonly slicer: TimeSlicer
  /**
   * Emits the messages that must precede `message`. Returns the arrival time of the oldest one that
   * is still pending, or Infinity if none is.
   */
  catchUp(message: Message): number
  handle(message: Message): void
}

/**
 * Delays an incoming message, such as a call, until earlier topic messages and presence changes
 * have been emitted, for up to `WAIT_MS_MAX`.
 */
export class Arrivals {
  readonly #host: ArrivalHost
  readonly #waiting = new RingQueue<{ readonly message: Message; readonly atMs: number }>()

  constructor(host: ArrivalHost) {
    this.#host = host
  }

  add(message: Message): void {
    const { slicer } = this.#host
    const isFirst = this.#waiting.length === 0
    if (isFirst && !this.#mustWait(message, Infinity)) return this.#host.handle(message)
    this.#waiting.push({ message, atMs: slicer.nowMs })
    if (isFirst) slicer.defer(this.#resume)
  }

  /** Removes and returns the waiting messages. Called when their association ends. */
  drain(): readonly Message[] {
    return this.#waiting.drain().map(({ message }) => message)
  }

  #mustWait(message: Message, atMs: number): boolean {
    const sinceMs = this.#host.catchUp(message)
    return sinceMs !== Infinity && this.#host.slicer.nowMs - Math.min(sinceMs, atMs) < WAIT_MS_MAX
  }

  readonly #resume = (): void => {
    const waiting = this.#waiting
    try {
      for (let first = waiting.at(0); first !== undefined; first = waiting.at(0)) {
        if (this.#mustWait(first.message, first.atMs)) return
        if (waiting.shift() === first) this.#host.handle(first.message)
      }
    } finally {
      if (waiting.length > 0) this.#host.slicer.defer(this.#resume)
    }
  }
}
