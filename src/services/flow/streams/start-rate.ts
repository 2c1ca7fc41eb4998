/**
 * Limits how fast async handlers start while their work saturates the thread.
 *
 * What a handler does after an `await` cannot be timed at its start. Without a limit, the backlog
 * would form inside the event loop, where no call can be shed and all of them become late.
 */
import type { Unsubscribable } from 'rxjs'
import type { Environment } from '../../../common/ports/environment.ts'

const TICK_MS = 25
/** The measuring ends this long after the last start or long turn. */
const IDLE_MS = 1_000
/** A turn of the event loop is long from this share of a call's timeout, within these bounds. */
const [LONG_TURN, LONG_TURN_MS_MIN, LONG_TURN_MS_MAX] = [1 / 8, 20, 250]
const SATURATED = 0.85
/** How far back the utilisation, and the cost of a call, look. */
const [UTILISATION_MS, COST_MS] = [300, 1_500]
/** The gap between starts, as a share of their cost: after one long turn, and after another. */
const [FIRST_BRAKE, FULL_BRAKE] = [0.4, 0.95]
/** The gap that leaves time for sockets which are behind. */
const READING_BRAKE = 1.05
/** The brake wears off within about this time on a busy thread, and on an idle one. */
const [BUSY_RELEASE_MS, IDLE_RELEASE_MS] = [6_000, 400]
/** Timers are not finer than this. */
const GAP_MS_MIN = 1

type RateEnvironment = Pick<Environment, 'busyMs' | 'monotonicMs' | 'scheduler'>

/** The async handlers of one node whose calls have a deadline. Simulated time has no such load. */
export class StartRate {
  readonly #environment: RateEnvironment
  #timer: Unsubscribable | undefined
  #running = 0
  #activeMs = 0
  #longTurnMs = LONG_TURN_MS_MAX
  /** The clock, and the busy time, at the last tick. */
  #tickMs = 0
  #tickBusyMs = 0
  #utilisation = 0
  /** Sums in which the past fades. */
  #busyMs = 0
  #ended = 0
  #hasEnded = false
  #isBehind = false
  #brake = 0
  #gapMs = 0
  #nextMs = 0

  constructor(environment: RateEnvironment) {
    this.#environment = environment
  }

  get isIdle(): boolean {
    return this.#running === 0
  }

  /** Whether it limits the starts now. */
  get isPacing(): boolean {
    return this.#gapMs > 0 && this.#running > 0
  }

  /** Notes that the sockets have needed all the time that they get in a turn. */
  leaveTime(): void {
    this.#isBehind = true
  }

  /** Returns how long the next start has to wait. */
  delayMs(nowMs: number): number {
    return this.#gapMs === 0 || this.#running === 0 ? 0 : Math.max(0, this.#nextMs - nowMs)
  }

  /** Notes a handler that has returned without settling. `ended` must follow. */
  started(timeoutMs: number, nowMs: number): void {
    this.#running++
    this.#activeMs = nowMs
    this.#longTurnMs = Math.min(LONG_TURN_MS_MAX, Math.max(LONG_TURN_MS_MIN, LONG_TURN * timeoutMs))
    // Starts may catch up on half a long turn, so the longer the turns, the fewer start per second.
    const earliestMs = nowMs - Math.max(2 * this.#gapMs, this.#longTurnMs / 2)
    this.#nextMs = Math.min(nowMs, Math.max(this.#nextMs, earliestMs)) + this.#gapMs
    if (this.#timer !== undefined || this.#environment.busyMs === undefined) return
    this.#utilisation = this.#busyMs = this.#ended = this.#brake = 0
    this.#tickMs = nowMs
    this.#tickBusyMs = this.#environment.busyMs()
    this.#timer = this.#environment.scheduler.schedule(this.#tick, TICK_MS)
  }

  ended(): void {
    this.#running--
    this.#ended++
    this.#hasEnded = true
  }

  close(): void {
    this.#timer?.unsubscribe()
    this.#timer = undefined
    this.#gapMs = 0
  }

  readonly #tick = (): void => {
    const environment = this.#environment
    const [nowMs, allBusyMs] = [environment.monotonicMs(), environment.busyMs?.() ?? 0]
    const elapsedMs = Math.max(1, nowMs - this.#tickMs)
    const busyMs = Math.min(elapsedMs, allBusyMs - this.#tickBusyMs)
    const fade = (overMs: number): number => Math.exp(-elapsedMs / overMs)
    this.#utilisation += (busyMs / elapsedMs - this.#utilisation) * (1 - fade(UTILISATION_MS))
    this.#busyMs += busyMs
    const costMs = this.#busyMs / Math.max(1, this.#ended)
    this.#busyMs *= fade(COST_MS)
    this.#ended *= fade(COST_MS)
    const isBraking = this.#brake > FIRST_BRAKE / 2
    if (elapsedMs - TICK_MS > this.#longTurnMs && (isBraking || this.#utilisation > SATURATED)) {
      this.#brake = isBraking ? FULL_BRAKE : FIRST_BRAKE
      this.#activeMs = nowMs
    } else {
      // An idle thread proves nothing until the handlers get to their end: their work may lie ahead.
      const idleMs = this.#hasEnded ? elapsedMs - busyMs : 0
      this.#brake *= fade(BUSY_RELEASE_MS) * Math.exp(-idleMs / IDLE_RELEASE_MS)
    }
    if (this.#isBehind && isBraking) this.#brake = Math.max(this.#brake, READING_BRAKE)
    this.#hasEnded = this.#isBehind = false
    const gapMs = this.#brake * costMs
    this.#gapMs = gapMs < GAP_MS_MIN ? 0 : gapMs
    this.#nextMs = Math.min(this.#nextMs, nowMs + this.#gapMs)
    if (nowMs - this.#activeMs > IDLE_MS) return this.close()
    this.#tickMs = nowMs
    this.#tickBusyMs = allBusyMs
    this.#timer = environment.scheduler.schedule(this.#tick, TICK_MS)
  }
}
