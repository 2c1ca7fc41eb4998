/** Reports dead letters in time slices, because a queue can fail with half a million at once. */
import { RingQueue } from '../../common/base/ring-queue.ts'
import type { Pid } from '../../common/model/pid.ts'
import { type Environment, runTask } from '../../common/ports/environment.ts'
import { TimeSlice } from '../receiving/time-slice.ts'

/** The dead letters of a failure this small are always reported at once. */
const FEW = 32
/**
 * How many dead letters of larger failures are reported at once in each slice, whatever time that
 * takes. Those of an ordinary restart or removal thus precede the events that follow it.
 */
const AT_ONCE_MAX = 5_000

/** The dead letters that wait to be reported: in order for each peer, and for the peers in turn. */
export class SlicedReports {
  readonly #environment: Environment
  readonly #sent: () => number
  readonly #slice: TimeSlice
  readonly #waiting = new Map<Pid, RingQueue<() => boolean>>()
  #isScheduled = false
  /** How many dead letters the current slice must still report, even after its time is up. */
  #owed = 0
  /** What is left of `AT_ONCE_MAX` in the current slice. */
  #atOnce = 0
  #onDone: (() => void) | undefined

  /**
   * @param sent returns the number of envelopes sent so far. A slice reports at least as many as
   *   were sent since the last one, so that dead letters cannot pile up behind a fast sender
   */
  constructor(environment: Environment, sent: () => number) {
    this.#environment = environment
    this.#sent = sent
    this.#slice = new TimeSlice(environment)
  }

  /** Calls `report` for each item: synchronously while the time slice lasts, and then in later tasks. */
  add<T>(
    pid: Pid,
    items: Iterable<T> & { readonly length: number },
    report: (item: T) => void,
  ): void {
    const earlier = this.#waiting.get(pid)
    if (items.length > FEW && !this.#isScheduled) this.#startSlice()
    if (earlier === undefined && items.length <= Math.max(FEW, this.#atOnce)) {
      this.#atOnce -= items.length
      for (const item of items) report(item)
      return
    }
    const iterator = items[Symbol.iterator]()
    const steps = earlier ?? new RingQueue()
    steps.push(() => {
      const { done, value } = iterator.next()
      if (done !== true) report(value)
      return done === true
    })
    if (earlier !== undefined) return
    this.#waiting.set(pid, steps)
    this.#run(pid, steps)
  }

  /** Calls `onDone` once everything has been reported. */
  whenDone(onDone: () => void): void {
    this.#onDone = this.#waiting.size === 0 ? undefined : onDone
    if (this.#onDone === undefined) onDone()
  }

  #startSlice(waitingSinceMs?: number): void {
    const sentBefore = this.#sent()
    this.#slice.start(waitingSinceMs)
    this.#atOnce = AT_ONCE_MAX
    this.#isScheduled = true
    runTask(this.#environment, () => {
      this.#isScheduled = false
      if (this.#waiting.size > 0) {
        this.#owed = this.#sent() - sentBefore
        this.#startSlice(this.#slice.nowMs)
        for (const [pid, steps] of [...this.#waiting]) this.#run(pid, steps)
        this.#owed = 0
      } else if (this.#onDone !== undefined) this.whenDone(this.#onDone)
    })
  }

  #run(pid: Pid, steps: RingQueue<() => boolean>): void {
    const slice = this.#slice
    if (slice.isOver && this.#owed <= 0) return
    for (let step; (step = steps.at(0)) && (!slice.isOver || this.#owed > 0); this.#owed--) {
      if (step()) steps.shift()
      if (--slice.untilRead <= 0) slice.readClock()
    }
    // Move the peer to the end, so that its backlog does not hold up the others.
    this.#waiting.delete(pid)
    if (steps.length > 0) this.#waiting.set(pid, steps)
  }
}
