/** Measures the time that one task uses, while it reads the clock as rarely as possible. */
import { type Environment, TASK_MS_MAX } from '../../common/ports/environment.ts'
import { sliceMsAfter } from '../../common/ports/facilities/extra-time.ts'

/** The longest slice, which the inbox gets after it has waited for half a second. */
const SLICE_MS_MAX = 50
/** Reading the clock costs 0.2 µs, half as much as a small message. */
const MESSAGES_PER_READ_MAX = 64
/** A message of this size may be slow to decode: the clock is read after each. */
export const LARGE_BYTES = 4 * 1024

/** The time that a task has used. */
export class TimeSlice {
  /** Whether the task has used up its time. */
  isOver = false
  /** As of the last look at the clock. */
  usedMs = 0
  startMs = 0
  readonly #environment: Pick<Environment, 'monotonicMs'>
  #interval = 1
  #limitMs = TASK_MS_MAX
  /** The number of messages until the clock must be read. */
  untilRead = 1

  constructor(environment: Pick<Environment, 'monotonicMs'>) {
    this.#environment = environment
  }

  /** The time of the last look at the clock. */
  get nowMs(): number {
    return this.startMs + this.usedMs
  }

  /** Starts the time of the present task. @param waitingSinceMs for a turn */
  start(waitingSinceMs: number = Infinity): void {
    this.isOver = false
    this.usedMs = 0
    this.startMs = this.#environment.monotonicMs()
    this.#limitMs = Math.min(SLICE_MS_MAX, sliceMsAfter(this.startMs - waitingSinceMs))
    this.#interval = 1
    this.untilRead = 1
  }

  /** Reads the clock: after the first message, then after two more, up to every 64th. */
  readClock(): void {
    this.usedMs = this.#environment.monotonicMs() - this.startMs
    this.isOver = this.usedMs >= this.#limitMs
    if (this.#interval < MESSAGES_PER_READ_MAX) this.#interval *= 2
    this.untilRead = this.#interval
  }
}
