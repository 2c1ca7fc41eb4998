/** The microtasks of a simulation: work that runs after the current event. */
import { ClusterError } from '../../../common/model/cluster-error.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Random } from '../../../common/base/seeded-random.ts'
import { type Timer, type Work, runWork } from './virtual-clock.ts'

/** The parts of a simulated process that virtual time uses. */
export interface TimedProcess {
  readonly pid: Pid
  readonly random: Random
  readonly alive: boolean
  readonly paused: boolean
  /** The process's monotonic clock, in milliseconds. */
  readonly nowMs: number
  /** The process's wall clock, in milliseconds since the start of the simulation. */
  readonly wallMs: number
  /**
   * Runs `work` as this process. Defers it if the process is paused, and drops it if the process is
   * dead.
   */
  run(work: Work): void
  at(atMs: number, work: Work): Timer
  /** The monotonic clock as the protocol sees it. A `timeout` fault moves it ahead. */
  readonly protocolMs: number
  protocolAt(atMs: number, work: Work): Timer
  microtask(work: Work): void
  /** Returns whether the process belongs to the simulation with this queue. */
  isOf(microtasks: MicrotaskQueue): boolean
}

/** The microtask queue of Node.js, in an async simulation. */
export interface NativeQueue {
  /** Whether the queue may have work. */
  readonly isPending: boolean
  enqueue(work: () => void): void
  /** Receives an exception that would end a real process. */
  onThrown(process: TimedProcess, error: unknown): void
}

/** Runs microtasks, and tracks which simulated process is currently running. */
export class MicrotaskQueue {
  /**
   * The process that is currently running. Undefined while other code runs, such as the test or a
   * fake.
   */
  process: TimedProcess | undefined
  native: NativeQueue | undefined
  /**
   * Alternating entries of a process and its work. The array is flat because there are many
   * microtasks.
   */
  #queue: (TimedProcess | Work | undefined)[] = []

  /** Maximum number of microtasks per `drain`. More are treated as an endless loop. */
  static readonly MICROTASKS_MAX = 1_000_000

  /** Queues `work` to run after the current event, as `process` or as the test itself. */
  enqueue(work: Work, process?: TimedProcess): void {
    // If promise continuations are pending, queue the work behind them, as in production.
    if (this.native?.isPending === true) this.native.enqueue(bound(work, process))
    else this.#queue.push(process, work)
  }

  /**
   * Runs all queued microtasks, and those that they queue.
   *
   * @throws ClusterError `CHECK_FAILED` after `MICROTASKS_MAX` of them
   */
  drain(): void {
    for (let count = 0; this.#queue.length > 0;) {
      const batch = this.#queue
      this.#queue = []
      count += batch.length / 2
      if (count > MicrotaskQueue.MICROTASKS_MAX) {
        const limit = `${MicrotaskQueue.MICROTASKS_MAX} microtasks ran without time advancing`
        throw new ClusterError(
          'CHECK_FAILED',
          `${limit}: look for code that schedules itself again without a delay`,
        )
      }
      for (let at = 0; at < batch.length; at += 2) {
        const process = batch[at] as TimedProcess | undefined
        const work = batch[at + 1] as Work
        if (process === undefined) runWork(work)
        else process.run(work)
      }
    }
  }
}

function bound(work: Work, process: TimedProcess | undefined): () => void {
  return () => (process === undefined ? runWork(work) : process.run(work))
}
