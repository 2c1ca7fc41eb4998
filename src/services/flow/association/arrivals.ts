/** Keeps the order of one peer's messages while subscribers are served over several turns. */
import { RingQueue } from '../../../common/base/ring-queue.ts'
import type { TimeSlicer } from '../time-slicer.ts'
import type { Message } from './packet.ts'

/** Subscribers that are further behind have a backlog, which the other messages pass. */
export const WAIT_MS_MAX = 150

/** What handles the messages. */
export interface ArrivalHost {
  readonly slicer: TimeSlicer
  /** See `Emitter.catchUp`. */
  catchUp(message: Message): number
  handle(message: Message): void
}

/** A call waits here until the topic messages and presence changes in front of it are emitted. */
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

  /** Removes the messages that wait, because their association ends. */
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
