/**
 * Lets the updates of maps and the replays for new listeners pass a backlog of slow listeners.
 *
 * All retained topics of a node share one backlog, so that a program sees its listeners and maps in
 * one order. But a slow listener would then delay every map. So maps and replays may pass the
 * backlog while the messages in it are *overtaken*: a fetch has already given the maps newer
 * values, so the order is lost anyway.
 *
 * Each update or replayed message is a *step*. It has its place in the backlog, and normally runs
 * there. Once a step has waited too long, a *pass* runs all waiting steps in a queue of their own,
 * which takes turns with the backlog. Whichever reaches a step first runs it.
 */
import { RingQueue } from '../../../../common/base/ring-queue.ts'
import { WAIT_MS_MAX } from '../../association/arrivals.ts'
import { type TimeSlicer, SlicedQueue, eachInSlices } from '../../time-slicer.ts'
import { CELL_BYTES } from '../../topics/backlog.ts'

/**
 * The most that passed steps may take up in the backlog, where they count until it reaches their
 * places. It is a quarter of the size at which a backlog blocks the thread.
 */
const PASSED_BYTES_MAX = 8 * 2 ** 20
/**
 * After a pass, the bypass rests for this many times the duration of the pass. The factor grows to
 * the backlog's age in seconds. So slow maps leave the thread to a listener that would keep up
 * without them.
 */
const REST_FACTOR_MIN = 4

interface Step {
  readonly run: () => void
  /** The bytes that the step takes up in the backlog. */
  readonly bytes: number
  readonly sinceMs: number
}

/** Runs overdue steps before their place in the backlog is reached. The steps keep their order. */
export class Bypass {
  readonly #slicer: TimeSlicer
  readonly #queue: SlicedQueue
  /** The steps that have not run, in the order of the backlog. */
  readonly #steps = new RingQueue<Step>()
  /** The bytes of the steps that have run early, and that still count in the backlog. */
  #passedBytes = 0
  /** No pass begins before this time. It is Infinity while one runs. */
  #restsUntilMs = -Infinity

  constructor(slicer: TimeSlicer) {
    this.#slicer = slicer
    this.#queue = new SlicedQueue(slicer)
  }

  /** Adds a step. @returns the function that the caller must add to the backlog at once, in place of `run` */
  add(run: () => void, bytes = 0): () => void {
    const step = { run, bytes: bytes + CELL_BYTES, sinceMs: this.#slicer.nowMs }
    this.#steps.push(step)
    return () => {
      this.#passedBytes -= step.bytes
      this.#run(step)
    }
  }

  /**
   * Begins a pass if a step is overdue. The backlog calls this before it delivers an overtaken
   * message.
   *
   * @param oldestMs when the oldest message of the backlog has arrived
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
