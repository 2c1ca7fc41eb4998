/**
 * Measures how long the turns of the event loop take, while a node sends or receives large packets.
 */
import type { Environment } from '../../../common/ports/environment.ts'

/**
 * Turns shorter than this are ignored: two or three of them use little of the 150 ms for which a
 * packet may queue anyway.
 */
const LONG_MS = 20
/**
 * Measuring stops after this many consecutive short turns, because it keeps the event loop awake.
 */
const SHORT_TURNS_MAX = 3
/**
 * The pause between measurements, so that an idle event loop runs at most 30 extra tasks per
 * second.
 */
const REST_MS = 100
/**
 * Measuring stops after this many turns without a large packet. That is one round trip over
 * hardened ZeroMQ.
 */
const QUIET_TURNS_MAX = 6

/**
 * Schedules one task in each turn of the event loop, and measures the time between them. It measures
 * nothing in an environment without `task`, such as a simulation.
 */
export class TurnClock {
  /**
   * The delay that long event loop turns add to a round trip, or 0 if the process is not busy. It
   * uses the shorter of the last two long turns, because a single one may be an outlier.
   */
  delayMs = 0
  readonly #environment: Pick<Environment, 'monotonicMs' | 'task'>
  readonly #turnsPerTrip: number
  #isRunning = false
  /** When the current event loop turn began, or when measuring stopped. */
  #sinceMs = -Infinity
  #lastLongMs = 0
  #shortTurns = 0
  #quietTurns = 0

  constructor(environment: Pick<Environment, 'monotonicMs' | 'task'>, turnsPerTrip = 1) {
    this.#turnsPerTrip = turnsPerTrip
    this.#environment = environment
  }

  /** Starts or prolongs the measurement. Called for each large packet. */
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
