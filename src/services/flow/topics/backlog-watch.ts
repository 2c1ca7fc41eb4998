/**
 * Measures how far a node's topic listeners lag, and warns if the node keeps publishing meanwhile.
 * Publishing never waits for listeners, so the lag would otherwise go unnoticed.
 */
import { RingQueue } from '../../../common/base/ring-queue.ts'
import type { TimeSlicer } from '../time-slicer.ts'
import { LATE_MS } from '../tuning.ts'
import type { Backlog } from './backlog.ts'

/**
 * The age above which a backlog is considered old: a delay that chat users would notice. A node
 * that publishes at longer intervals is not the cause, and gets no warning.
 */
const OLD_MS = 2_000
/**
 * How long a backlog must stay old before the warning. Listeners clear an ordinary burst faster.
 */
const LASTING_MS = 5_000
/** The minimum interval between two checks of the backlogs. It is much shorter than `OLD_MS`. */
const SAMPLE_MS = 100

/** Checks the age of the backlogs whenever the node publishes, so it needs no timer. */
export class BacklogWatch {
  readonly sources: (() => Iterable<Backlog>)[] = []
  /**
   * Returns the total bytes that this node has queued for its own listeners, and the total
   * delivered to them.
   */
  ownPositions = (): readonly [queued: number, delivered: number] => [0, 0]
  readonly #slicer: TimeSlicer
  #warn: ((problem: string) => void) | undefined
  /**
   * Sampled publish times of the messages for this node's own listeners, each with its byte offset
   * in the send queue. Most of them wait in that queue, so the backlog cannot measure their age.
   */
  readonly #samples = new RingQueue<{ readonly position: number; readonly atMs: number }>()
  #sampledMs = -Infinity
  #oldSinceMs = Infinity
  /**
   * A backlog that began before this time causes no warning, because it may come from a replay or
   * from catching up after a stall.
   */
  #excusedUntilMs = -Infinity

  constructor(slicer: TimeSlicer, warn: (problem: string) => void) {
    this.#slicer = slicer
    this.#warn = warn
  }

  /** How long the oldest undelivered message has been waiting on this node. */
  get ageMs(): number {
    const [queued, delivered] = this.ownPositions()
    while ((this.#samples.at(1)?.position ?? queued) <= delivered && this.#samples.shift());
    let oldestMs = this.#samples.at(0)?.atMs ?? Infinity
    for (const source of this.sources)
      for (const backlog of source()) oldestMs = Math.min(oldestMs, backlog.oldestMs)
    return Math.max(0, Math.round(this.#slicer.nowMs - oldestMs))
  }

  get #backlogs(): Backlog[] {
    return this.sources.flatMap((source) => [...source()])
  }

  /**
   * Suppresses the warning for any backlog that exists now or begins within `forMs`, for example
   * because of a replay.
   */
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
