/**
 * Lets the updates of maps and the replays for new listeners pass the messages of slow listeners.
 * They do so only while those get messages that a fetch has overtaken, since the maps are then ahead
 * anyway. Otherwise a program can rely on one order for its listeners and maps.
 *
 * Each such *step* has its place in the backlog, and normally runs there, so that a node which keeps
 * up has one order for everything. Once a step has waited too long, the waiting steps also run in a
 * queue of their own, which takes turns with the backlog. Whichever reaches a step first runs it.
 */
import { RingQueue } from '../../../../common/base/ring-queue.ts'
import { WAIT_MS_MAX } from '../../association/arrivals.ts'
import { type Pace, PacedQueue, eachInTurn } from '../../pace.ts'
import { CELL_BYTES } from '../../topics/backlog.ts'

/** Steps that have passed still count in the backlog, which blocks the thread at four times this size. */
const PASSED_BYTES_MAX = 8 * 2 ** 20
/**
 * A pass is followed by a rest of this many times its duration, or once for each second of the backlog's
 * age if that is more. So slow maps leave the thread to a listener that would keep up without them.
 */
const REST_FACTOR_MIN = 4

interface Step {
  readonly run: () => void
  /** What it counts as, while its place is in the backlog. */
  readonly bytes: number
  readonly sinceMs: number
}

/** The steps keep their order, and no later message passes them. */
export class Bypass {
  readonly #pace: Pace
  readonly #queue: PacedQueue
  /** The steps that have not run, in the order of the backlog. */
  readonly #steps = new RingQueue<Step>()
  /** The size of the steps that have run, and whose places the backlog has yet to reach. */
  #passedBytes = 0
  /** Infinity during a pass. */
  #restsUntilMs = -Infinity

  constructor(pace: Pace) {
    this.#pace = pace
    this.#queue = new PacedQueue(pace)
  }

  /** @returns what the caller must add to the backlog at once, in the place of `run` */
  add(run: () => void, bytes = 0): () => void {
    const step = { run, bytes: bytes + CELL_BYTES, sinceMs: this.#pace.nowMs }
    this.#steps.push(step)
    return () => {
      this.#passedBytes -= step.bytes
      this.#run(step)
    }
  }

  /** Called before the backlog delivers a message that steps may pass. @param oldestMs of the backlog */
  check(oldestMs: number): void {
    const [steps, pace] = [this.#steps, this.#pace]
    const dueMs = Math.max((steps.at(0)?.sinceMs ?? Infinity) + WAIT_MS_MAX, this.#restsUntilMs)
    if (pace.spentMs < dueMs || this.#passedBytes > PASSED_BYTES_MAX) return
    const due = Array.from({ length: steps.length }, (_, at) => steps.at(at) as Step)
    const runAll = eachInTurn(pace, due, (step) => this.#run(step))
    const startMs = pace.nowMs
    const factor = Math.max(REST_FACTOR_MIN, (startMs - oldestMs) / 1_000)
    this.#restsUntilMs = Infinity
    this.#queue.push(() => {
      if (!runAll()) return false
      this.#restsUntilMs = pace.nowMs + factor * (pace.nowMs - startMs)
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
