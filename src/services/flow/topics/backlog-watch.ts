/** Shows listeners that fall behind. Publishing never waits for them, so nothing else would. */
import { RingQueue } from '../../../common/base/ring-queue.ts'
import type { Pace } from '../pace.ts'
import { LATE_MS } from '../tuning.ts'
import type { Backlog } from './backlog.ts'

/** A delay that the users of a chat notice. A node that publishes more rarely is not its cause. */
const OLD_MS = 2_000
/** Longer than the listeners need for an ordinary burst. */
const LASTING_MS = 5_000
/** Small beside `OLD_MS`. */
const SAMPLE_MS = 100

/** Has no timer: it looks at the backlogs when the node publishes. */
export class BacklogWatch {
  readonly sources: (() => Iterable<Backlog>)[] = []
  /** The bytes of all messages that this node has queued for itself, and of those that are delivered. */
  ownPositions = (): readonly [queued: number, delivered: number] => [0, 0]
  readonly #pace: Pace
  #warn: ((problem: string) => void) | undefined
  /** When the own messages from a position on were published. Most wait in their queue, behind the backlog. */
  readonly #samples = new RingQueue<{ readonly position: number; readonly atMs: number }>()
  #sampledMs = -Infinity
  #oldSinceMs = Infinity
  /** A backlog that has begun before this time may be a replay or a catch-up. */
  #excusedUntilMs = -Infinity

  constructor(pace: Pace, warn: (problem: string) => void) {
    this.#pace = pace
    this.#warn = warn
  }

  /** For how long the oldest message has been waiting on this node. */
  get ageMs(): number {
    const [queued, delivered] = this.ownPositions()
    while ((this.#samples.at(1)?.position ?? queued) <= delivered && this.#samples.shift());
    const arrivalsMs = this.#backlogs.map(({ oldestMs }) => oldestMs)
    const oldestMs = Math.min(this.#samples.at(0)?.atMs ?? Infinity, ...arrivalsMs)
    return Math.max(0, Math.round(this.#pace.nowMs - oldestMs))
  }

  get #backlogs(): Backlog[] {
    return this.sources.flatMap((source) => [...source()])
  }

  /** Notes that old messages are coming in, or may come within `forMs`. */
  excuse(forMs: number = LATE_MS): void {
    this.#excusedUntilMs = Math.max(this.#excusedUntilMs, this.#pace.nowMs + forMs)
  }

  /** Called before this node queues a message. */
  publishing(): void {
    if (!this.#pace.hasJobs && this.#samples.length === 0) return
    const { nowMs } = this.#pace
    if (nowMs - this.#sampledMs < SAMPLE_MS) return
    const { ageMs } = this
    const isOld = ageMs > OLD_MS && nowMs - this.#sampledMs <= OLD_MS
    this.#oldSinceMs = isOld ? Math.min(this.#oldSinceMs, nowMs) : Infinity
    this.#sampledMs = nowMs
    if (ageMs > 0) this.#samples.push({ position: this.ownPositions()[0], atMs: nowMs })
    if (nowMs - this.#oldSinceMs < LASTING_MS) return
    if (this.#backlogs.some(({ sinceMs }) => sinceMs <= this.#excusedUntilMs)) return
    this.#warn?.(
      `keeps publishing while its topic listeners are ${ageMs} ms behind: make them quicker, ` +
        'or refuse new work while stats().flow.backlogAgeMs is high',
    )
    this.#warn = undefined
  }
}
