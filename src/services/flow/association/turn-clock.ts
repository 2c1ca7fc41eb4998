/** Measures the turns of a node's event loop, while it sends or receives large packets. */
import type { Environment } from '../../../common/ports/environment.ts'

/** Two or three shorter turns take little of the 150 ms for which a packet may queue anyway. */
const LONG_MS = 20
/** It stops after this many short turns in a row, because measuring keeps the loop from sleeping. */
const SHORT_TURNS_MAX = 3
/** How long it then rests, so that an idle loop has at most 30 more tasks per second. */
const REST_MS = 100
/** It stops after this many turns without a large packet: a round trip over hardened ZeroMQ. */
const QUIET_TURNS_MAX = 6

/**
 * Schedules one task in each turn of the event loop, and measures the time between them. It measures
 * nothing in an environment without `task`, such as a simulation.
 */
export class TurnClock {
  /**
   * What long turns add to a round trip, or 0 unless the process is busy now. It follows the shorter
   * of the last two long turns, since a single one says nothing about the next.
   */
  delayMs = 0
  readonly #environment: Pick<Environment, 'monotonicMs' | 'task'>
  readonly #turnsPerTrip: number
  #isRunning = false
  /** When the present turn began, or when the measurement stopped. */
  #sinceMs = -Infinity
  #lastLongMs = 0
  #shortTurns = 0
  #quietTurns = 0

  constructor(environment: Pick<Environment, 'monotonicMs' | 'task'>, turnsPerTrip = 1) {
    this.#turnsPerTrip = turnsPerTrip
    this.#environment = environment
  }

  /** Notes a large packet, and starts to measure. */
  watch(): void {
    this.#quietTurns = 0
    if (this.#isRunning) return
    const nowMs = this.#environment.monotonicMs()
    if (nowMs - this.#sinceMs < REST_MS) return
    this.#isRunning = true
    this.#sinceMs = nowMs
    this.#environment.task?.(this.#onTurn)
  }

  readonly #onTurn = (): void => {
    const nowMs = this.#environment.monotonicMs()
    const ms = Math.round(nowMs - this.#sinceMs)
    this.#sinceMs = nowMs
    if (ms < LONG_MS) this.#shortTurns++
    else {
      this.delayMs = this.#turnsPerTrip * Math.min(ms, this.#lastLongMs)
      this.#lastLongMs = ms
      this.#shortTurns = 0
    }
    this.#isRunning = this.#shortTurns < SHORT_TURNS_MAX && this.#quietTurns++ < QUIET_TURNS_MAX
    if (this.#isRunning) this.#environment.task?.(this.#onTurn)
    else this.delayMs = this.#lastLongMs = this.#shortTurns = 0
  }
}
