/**
 * Bounds the time that handlers, sources and subscribers take from one turn of the event loop.
 *
 * NestJS events, and an inbox with one sender, can take more than half of a busy thread. What a
 * subscriber does after a query or a timer counts as other work. Under a backlog, it can make turns
 * four times as long as the first slices alone would.
 */
import { RingQueue } from '../../common/base/ring-queue.ts'
import { TASK_MS_MAX } from '../../common/ports/environment.ts'
import { STARTS_PER_SLICE } from '../../common/ports/facilities/extra-time.ts'
import {
  type ThreadEnvironment,
  type ThreadShare,
  threadShareOf,
} from '../../common/ports/facilities/thread-share.ts'

/** The gap between clock reads doubles, up to this many values. */
const VALUES_PER_READ_MAX = 16

/**
 * The time slice of a node's streams, topics and presence. That of the inbox does not fit: it leaves
 * frames unread, while here the values have arrived, and their work queues.
 *
 * Learning where each task begins would cost a further task per message. So the first slice that
 * runs out only asks for a turn: if a second one runs out before that turn, the event loop is stuck.
 * In a busy process, the next slice may come within the same turn, before timers and sockets have run.
 */
export class TimeSlicer {
  /** Whether work must wait for a later turn. */
  isOver = false
  /** When `spend` has last read the clock, which it does for the first value after `begin`. */
  spentMs = 0
  /** Counts the starts of work. The count stays the same within one handler or subscriber. */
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
  /** The tasks that follow the next turn. A job has its own, so that its microtasks are timed. */
  #steps = 0

  constructor(environment: ThreadEnvironment) {
    this.thread = threadShareOf(environment)
    this.#environment = environment
  }

  get nowMs(): number {
    return this.#environment.monotonicMs()
  }

  /** Whether any work waits for a later turn. */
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

  /** Takes back what `begin` has counted, for work that has ended at once and so was timed. */
  refund(): void {
    this.#starts--
    this.thread.starts--
  }

  /** Counts one value. @returns whether another may follow */
  spend(): boolean {
    if (--this.#untilRead > 0 || this.isOver) return !this.isOver
    this.#untilRead = this.#valuesPerRead = Math.min(2 * this.#valuesPerRead, VALUES_PER_READ_MAX)
    const nowMs = (this.spentMs = this.#environment.monotonicMs())
    if (nowMs - this.#sinceMs < TASK_MS_MAX && this.#starts < STARTS_PER_SLICE) return true
    if (this.#isTurnDue) this.isOver = true
    else this.#askForTurn(nowMs)
    return !this.isOver
  }

  /** Runs a job in a later turn, after the earlier jobs. */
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
 * Calls `TimeSlicer.spend` after each value.
 *
 * @returns false if it has stopped early for lack of time
 */
export type SlicedWork = () => boolean

/** Returns the work of visiting each item. It does not call `spend` after the last one. */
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

/** Runs work in order: at once while there is time, and otherwise in later turns. */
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

  /** Runs the first work, even if the time is over. */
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
