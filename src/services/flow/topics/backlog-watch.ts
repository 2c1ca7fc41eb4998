/**
 * Measures how far the listeners of a node are behind, and warns if the node keeps publishing
 * meanwhile. Publishing never waits for listeners, so nothing else would show that.
 */
import { RingQueue } from '../../../common/base/ring-queue.ts'
import type { TimeSlicer } from '../time-slicer.ts'
import { LATE_MS } from '../tuning.ts'
import type { Backlog } from './backlog.ts'

/**
 * The age from which a backlog counts as old: a delay that the users of a chat notice. A node that
 * publishes less often than this is not the cause, and gets no warning.
 */
const OLD_MS = 2_000
/** How long a backlog must stay old for a warning. It is longer than listeners need for an ordinary burst. */
const LASTING_MS = 5_000
/** The least time between two looks at the backlogs. Small beside `OLD_MS`. */
const SAMPLE_MS = 100

/** Looks at the backlogs whenever the node publishes, and so needs no timer. */
export class BacklogWatch {
  readonly sources: (() => Iterable<Backlog>)[] = []
  /**
   * Returns how many bytes of messages this node has queued for its own listeners, and how many
   * they have got.
   */
  ownPositions = (): readonly [queued: number, delivered: number] => [0, 0]
  readonly #slicer: TimeSlicer
  #warn: ((problem: string) => void) | undefined
  /**
   * Samples of when the node published to itself, by position in its own queue. Most of those
   * messages wait in that queue, where the backlog cannot tell their age.
   */
  readonly #samples = new RingQueue<{ readonly position: number; readonly atMs: number }>()
  #sampledMs = -Infinity
  #oldSinceMs = Infinity
  /** A backlog that has begun before this time causes no warning, because it may be a replay or a catch-up. */
  #excusedUntilMs = -Infinity

  constructor(slicer: TimeSlicer, warn: (problem: string) => void) {
    this.#slicer = slicer
    this.#warn = warn
  }

  /** For how long the oldest message has been waiting on this node. */
  get ageMs(): number {
    const [queued, delivered] = this.ownPositions()
    while ((this.#samples.at(1)?.position ?? queued) <= delivered && this.#samples.shift());
    const arrivalsMs = this.#backlogs.map(({ oldestMs }) => oldestMs)
    const oldestMs = Math.min(this.#samples.at(0)?.atMs ?? Infinity, ...arrivalsMs)
    return Math.max(0, Math.round(this.#slicer.nowMs - oldestMs))
  }

  get #backlogs(): Backlog[] {
    return this.sources.flatMap((source) => [...source()])
  }

  /** Suppresses the warning for a backlog that exists now or begins within `forMs`, as one of a replay does. */
  excuse(forMs: number = LATE_MS): void {
    this.#excusedUntilMs = Math.max(this.#excusedUntilMs, this.#slicer.nowMs + forMs)
  }

  /** Checks the age of the backlogs. It is called before this node queues a message. */
  publishing(): void {
    if (!this.#slicer.hasJobs && this.#samples.length === 0) return
    const { nowMs } = this.#slicer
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
