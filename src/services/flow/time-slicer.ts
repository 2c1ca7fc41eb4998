/**
 * Limits the time that handlers, sources and subscribers take from one turn of the event loop.
 *
 * The limit is not strict. NestJS events, and an inbox with one sender, can take more than half of
 * a busy thread. What a subscriber does after awaiting a query or a timer is not counted either.
 * Under a backlog, that work can make turns four times as long as their first time slices alone.
 */
import { RingQueue } from '../../common/base/ring-queue.ts'
import { TASK_MS_MAX } from '../../common/ports/environment.ts'
import { STARTS_PER_SLICE } from '../../common/ports/facilities/extra-time.ts'
import {
  type ThreadEnvironment,
  type ThreadShare,
  threadShareOf,
} from '../../common/ports/facilities/thread-share.ts'

/**
 * The most values between two clock reads. The interval starts at 1 and doubles up to this limit.
 */
const VALUES_PER_READ_MAX = 16

/**
 * Time slicing for a node's streams, topics and presence. The inbox's time slice cannot be reused:
 * it leaves frames unread, whereas these values have already arrived and must be queued.
 *
 * Detecting where each task begins would cost an extra task per message. So the first expired slice
 * only schedules a callback for the next event loop turn. If a second slice expires before that
 * callback, the event loop is blocked and work must yield. In a busy process, the next slice may
 * start in the same turn, before timers and sockets have run.
 */
export class TimeSlicer {
  /** Whether the time slice is used up, so that work must wait for a later event loop turn. */
  isOver = false
  /** When `spend` last read the clock. It always does so for the first value after `begin`. */
  spentMs = 0
  /**
   * The number of successful `begin` calls. It does not change while one handler or subscriber
   * runs.
   */
  begun = 0
  readonly thread: ThreadShare
  readonly #environment: ThreadEnvironment
  readonly #jobs = new RingQueue<() => void>()
  #sinceMs = -Infinity
  #starts = 0
  #valuesPerRead = 1
  #untilRead = 1
  #isTurnDue = false
  #isInJob = false
  /**
   * The number of tasks scheduled to run jobs. Each job gets its own task, so that its microtasks
   * are timed too.
   */
  #steps = 0

  constructor(environment: ThreadEnvironment) {
    this.thread = threadShareOf(environment)
    this.#environment = environment
  }

  get nowMs(): number {
    return this.#environment.monotonicMs()
  }

  /** Whether any deferred jobs are waiting. */
  get hasJobs(): boolean {
    return this.#jobs.length > 0
  }

  /** Returns whether new work may start now. If not, `defer` it. */
  begin(): boolean {
    if (this.isOver || (this.#jobs.length > 0 && !this.#isInJob)) return false
    this.#starts++
    this.thread.starts++
    this.begun++
    this.#valuesPerRead = this.#untilRead = 1
    return true
  }

  /**
   * Undoes the start counted by `begin`, for work that finished synchronously and so was fully
   * timed.
   */
  refund(): void {
    this.#starts--
    this.thread.starts--
  }

  /** Counts one processed value. @returns whether there is time for another */
  spend(): boolean {
    if (--this.#untilRead > 0 || this.isOver) return !this.isOver
    this.#untilRead = this.#valuesPerRead = Math.min(2 * this.#valuesPerRead, VALUES_PER_READ_MAX)
    const nowMs = (this.spentMs = this.#environment.monotonicMs())
    if (nowMs - this.#sinceMs < TASK_MS_MAX && this.#starts < STARTS_PER_SLICE) return true
    if (this.#isTurnDue) this.isOver = true
    else this.#askForTurn(nowMs)
    return !this.isOver
  }

  /** Runs a job in a later event loop turn, after the earlier jobs. */
  defer(job: () => void): void {
    this.#jobs.push(job)
    if (!this.#isTurnDue) this.#askForTurn(this.nowMs)
    this.#addSteps()
  }

  #askForTurn(nowMs: number): void {
    this.#sinceMs = nowMs
    this.#starts = 0
    this.#isTurnDue = true
    this.thread.defer(this.#turn)
  }

  readonly #turn = (): void => {
    this.isOver = this.#isTurnDue = false
    this.#steps = 0
    if (this.#jobs.length === 0) return
    this.#askForTurn(this.#environment.monotonicMs())
    this.#addSteps()
  }

  #addSteps(): void {
    for (; this.#steps < Math.min(this.#jobs.length, STARTS_PER_SLICE); this.#steps++) {
      this.thread.defer(this.#step)
    }
  }

  readonly #step = (): void => {
    if (this.isOver) return
    this.#isInJob = true
    try {
      this.#jobs.shift()?.()
    } finally {
      this.#isInJob = false
    }
  }
}

/**
 * Resumable work that calls `TimeSlicer.spend` after each value.
 *
 * @returns false if it stopped early because the time slice ended
 */
export type SlicedWork = () => boolean

/**
 * Returns resumable work that visits each item. It calls `spend` between items, but not after the
 * last.
 */
export function eachInSlices<T>(
  slicer: TimeSlicer,
  items: readonly T[],
  visit: (item: T, isLast: boolean) => void,
): SlicedWork {
  let at = 0
  return () => {
    while (at < items.length) {
      visit(items[at++] as T, at === items.length)
      if (at < items.length && !slicer.spend()) return false
    }
    return true
  }
}

/**
 * Runs work in order: synchronously while the time slice lasts, and then in later event loop turns.
 */
export class SlicedQueue {
  readonly #slicer: TimeSlicer
  readonly #queue = new RingQueue<SlicedWork>()
  #isBusy = false

  constructor(slicer: TimeSlicer) {
    this.#slicer = slicer
  }

  get isEmpty(): boolean {
    return this.#queue.length === 0
  }

  push(work: SlicedWork): void {
    this.#queue.push(work)
    if (!this.#isBusy) this.#run()
  }

  /** Runs the first queued work, even if the time slice is used up. */
  force(): void {
    if (this.#queue.at(0)?.() === true) this.#queue.shift()
  }

  readonly #run = (): void => {
    this.#isBusy = true
    try {
      while (!this.isEmpty && this.#slicer.begin()) this.force()
    } finally {
      this.#isBusy = !this.isEmpty
      if (this.#isBusy) this.#slicer.defer(this.#run)
    }
  }
}
