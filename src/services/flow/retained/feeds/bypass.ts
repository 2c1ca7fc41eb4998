/**
 * Lets map updates and the replays for new listeners skip a backlog caused by slow listeners.
 *
 * All retained topics of a node share one backlog, so that a program sees its listeners and maps in
 * one order. But a slow listener would then delay every map. So maps and replays may skip ahead
 * while the messages in the backlog are *overtaken*: a fetch has already given the maps newer
 * values, so the order is lost anyway.
 *
 * Each update or replayed message is a *step*. It has a place in the backlog, and normally runs
 * there. Once a step has waited too long, a *pass* runs all waiting steps from a separate queue,
 * which alternates with the backlog. Whichever reaches a step first runs it.
 */
import { RingQueue } from '../../../../common/base/ring-queue.ts'
import { WAIT_MS_MAX } from '../../association/arrivals.ts'
import { type TimeSlicer, SlicedQueue, eachInSlices } from '../../time-slicer.ts'
import { CELL_BYTES } from '../../topics/backlog.ts'

/**
 * The byte limit for steps that have run early, but still occupy the backlog until it reaches them.
 * It is a quarter of the size at which a backlog blocks the thread.
 */
const PASSED_BYTES_MAX = 8 * 2 ** 20
/**
 * The minimum pause after running overdue steps, as a multiple of the time they took. The factor
 * rises to the backlog's age in seconds. This stops slow map subscribers from starving a listener
 * that could otherwise keep up.
 */
const REST_FACTOR_MIN = 4

interface Step {
  readonly run: () => void
  /** The bytes that the step takes up in the backlog. */
  readonly bytes: number
  readonly sinceMs: number
}

/**
 * Runs overdue steps (map updates and replayed messages) before the backlog reaches them. The steps
 * keep their relative order.
 */
export class Bypass {
  readonly #slicer: TimeSlicer
  readonly #queue: SlicedQueue
  /** The steps that have yet to run, in backlog order. */
  readonly #steps = new RingQueue<Step>()
  /** The bytes of the steps that have run early, but still occupy the backlog. */
  #passedBytes = 0
  /**
   * The earliest time at which overdue steps may be run again. It is Infinity while they are
   * running.
   */
  #restsUntilMs = -Infinity

  constructor(slicer: TimeSlicer) {
    this.#slicer = slicer
    this.#queue = new SlicedQueue(slicer)
  }

  /**
   * Registers `run` as a step that may be executed ahead of the backlog.
   * @returns a wrapper, which the caller must immediately add to the backlog instead of `run`
   */
  add(run: () => void, bytes = 0): () => void {
    const step = { run, bytes: bytes + CELL_BYTES, sinceMs: this.#slicer.nowMs }
    this.#steps.push(step)
    return () => {
      this.#passedBytes -= step.bytes
      this.#run(step)
    }
  }

  /**
   * Starts running all waiting steps if the oldest is overdue. The backlog calls this before it
   * delivers a message that a fetch has already brought to the maps.
   * @param oldestMs when the oldest message in the backlog arrived
   */
  check(oldestMs: number): void {
    const [steps, slicer] = [this.#steps, this.#slicer]
    const dueMs = Math.max((steps.at(0)?.sinceMs ?? Infinity) + WAIT_MS_MAX, this.#restsUntilMs)
    if (slicer.spentMs < dueMs || this.#passedBytes > PASSED_BYTES_MAX) return
    const due = Array.from({ length: steps.length }, (_, at) => steps.at(at) as Step)
    const runAll = eachInSlices(slicer, due, (step) => this.#run(step))
    const startMs = slicer.nowMs
    const factor = Math.max(REST_FACTOR_MIN, (startMs - oldestMs) / 1_000)
    this.#restsUntilMs = Infinity
    this.#queue.push(() => {
      if (!runAll()) return false
      this.#restsUntilMs = slicer.nowMs + factor * (slicer.nowMs - startMs)
      return true
    })
  }

  #run(step: Step): void {
    if (this.#steps.at(0) !== step) return
    this.#steps.shift()
    this.#passedBytes += step.bytes
    step.run()
  }
}
