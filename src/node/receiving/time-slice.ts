/** Tracks the time that one task has used, reading the clock as rarely as possible. */
import { type Environment, TASK_MS_MAX } from '../../common/ports/environment.ts'
import { sliceMsAfter } from '../../common/ports/facilities/extra-time.ts'

/** The longest time slice. The inbox gets it after waiting half a second for its turn. */
const SLICE_MS_MAX = 50
/**
 * The most messages between clock readings. A reading costs 0.2 µs, half as much as a small
 * message.
 */
const MESSAGES_PER_READ_MAX = 64
/**
 * The message size from which the clock is read after every message, because decoding may be slow.
 */
export const LARGE_BYTES = 4 * 1024

/** The time budget of one task. */
export class TimeSlice {
  /** Whether the task has used up its time. */
  isOver = false
  /** The time used, as of the last clock reading. */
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

  /** The time of the last clock reading. */
  get nowMs(): number {
    return this.startMs + this.usedMs
  }

  /**
   * Starts a new time slice.
   *
   * @param waitingSinceMs when this turn was requested. A longer wait earns a longer slice.
   */
  start(waitingSinceMs: number = Infinity): void {
    this.isOver = false
    this.usedMs = 0
    this.startMs = this.#environment.monotonicMs()
    this.#limitMs = Math.min(SLICE_MS_MAX, sliceMsAfter(this.startMs - waitingSinceMs))
    this.#interval = 1
    this.untilRead = 1
  }

  /** Reads the clock, and doubles the number of messages until the next reading, up to 64. */
  readClock(): void {
    this.usedMs = this.#environment.monotonicMs() - this.startMs
    this.isOver = this.usedMs >= this.#limitMs
    if (this.#interval < MESSAGES_PER_READ_MAX) this.#interval *= 2
    this.untilRead = this.#interval
  }
}
