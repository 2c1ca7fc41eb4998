/** Starts the handlers of a node as its thread has time, and sheds the calls that wait too long. */
import type { Unsubscribable } from 'rxjs'
import { RingQueue } from '../../../common/base/ring-queue.ts'
import type { Environment } from '../../../common/ports/environment.ts'
import type { Pace } from '../pace.ts'
import { OVERTAKES_MAX } from './call-queue.ts'
import { type Forecast, type Margin, isLongWait } from './forecast.ts'
import { Intake } from './intake.ts'
import type { ServedStream } from './served-stream.ts'
import { StartRate } from './start-rate.ts'

/**
 * A provider cannot see the time that a call has spent in its socket, behind a running handler, nor
 * how late a busy caller will read the reply.
 */
export const PROVIDER_MARGIN: Margin = { factor: 2.25, share: 0.25 }
/** A call with a short timeout may wait behind others, and must learn of its refusal in time. */
const SWEEP_MS = 40

/** The time that a call has, counted from its arrival: no clocks of two hosts are compared. */
export interface Budget {
  readonly ms: number
  readonly isRetry: boolean
  readonly forecast: Forecast
}

/** A call that has a slot. */
export interface Start {
  readonly stream: ServedStream
  readonly arrivedMs: number
  /** Undefined if it must not be shed. */
  readonly budget: Budget | undefined
  /** When its handler was called, if it has a budget. */
  startMs: number | undefined
  isAsync: boolean
  run(): void
  shed(waitedMs: number): void
}

/** The calls of one caller that have not started, in their order. */
export type Lane = RingQueue<Start>

/** Callers take turns, so one that sends too much loses only its own calls. */
export class Starts {
  readonly #environment: Environment
  readonly #pace: Pace
  readonly #rate: StartRate
  readonly #intake: Intake
  /** Those that are not empty. */
  readonly #lanes = new RingQueue<Lane>()
  readonly #retries: Lane = new RingQueue()
  #overtakes = 0
  /** Whether `#run` is running or due. */
  #isBusy = false
  #timer: Unsubscribable | undefined
  #sweptMs = 0
  /** Since when calls have been waiting, and how many have started meanwhile. */
  #backlogSinceMs = 0
  #backlogStarts = 0

  constructor(environment: Environment, pace: Pace) {
    this.#environment = environment
    this.#pace = pace
    this.#rate = new StartRate(environment)
    this.#intake = new Intake(environment)
  }

  push(lane: Lane, start: Start): void {
    if (start.budget !== undefined) this.#intake.arrived(start.arrivedMs)
    if (start.budget?.isRetry === true) this.#retries.push(start)
    else {
      if (lane.length === 0) this.#lanes.push(lane)
      lane.push(start)
    }
    if (this.#isBusy) return
    this.#run(start)
    if (!this.#isBusy) return
    this.#backlogSinceMs = this.#environment.monotonicMs()
    this.#backlogStarts = 0
  }

  /** Notes that a handler has settled, or that its call has ended before it started. */
  ended({ stream, arrivedMs, budget, startMs, isAsync }: Start, nowMs: number): void {
    if (budget === undefined) return
    if (isAsync) this.#rate.ended()
    const { forecast, ms } = budget
    if (this.#rate.isIdle) this.#intake.settled(nowMs)
    if (stream.outcome === 'succeeded') return forecast.finished(startMs ?? nowMs, nowMs)
    // The caller's timeout comes earlier than the budget says, by the time in the sockets.
    const hasTimedOut = stream.outcome === 'cancelled' && nowMs - arrivedMs > ms / 2
    if (!hasTimedOut) return
    if (startMs === undefined) forecast.shed(ms, nowMs)
    else if (isLongWait(startMs - arrivedMs, ms)) forecast.missed(startMs, ms, nowMs)
  }

  close(): void {
    this.#timer?.unsubscribe()
    this.#rate.close()
  }

  readonly #resume = (): void => this.#run(undefined)

  /** @param arrived a call that has just arrived, and so has not waited */
  #run(arrived: Start | undefined): void {
    this.#isBusy = true
    let delayMs = 0
    let mustRead = false
    try {
      if (arrived === undefined) this.#sweep()
      for (let lane = this.#nextLane(); lane !== undefined; lane = this.#nextLane()) {
        const start = lane.at(0) as Start
        const isTimed = start.budget !== undefined && start !== arrived
        const nowMs = isTimed ? this.#environment.monotonicMs() : start.arrivedMs
        if (!this.#isWanted(start, nowMs)) {
          lane.shift()
          if (lane.length === 0 && lane !== this.#retries) this.#lanes.shift()
          continue
        }
        if (start.budget !== undefined) {
          delayMs = this.#rate.delayMs(nowMs)
          // Beside running handlers, further turns are long, and would leave a gap in the starts.
          const isPaced = start !== arrived && this.#rate.isPacing && !this.#intake.isBehind
          mustRead = !isPaced && this.#intake.wasBlocked(nowMs)
        }
        if (delayMs > 0 || mustRead || !this.#pace.begin()) break
        this.#takeTurn(lane)
        this.#start(start, nowMs)
      }
    } finally {
      this.#isBusy = this.#nextLane() !== undefined
      if (delayMs > 0) {
        this.#timer = this.#environment.scheduler.schedule(
          this.#resume,
          Math.min(delayMs, SWEEP_MS),
        )
      } else if (mustRead) this.#intake.whenRead(this.#resume)
      else if (this.#isBusy) this.#pace.defer(this.#resume)
    }
  }

  #nextLane(): Lane | undefined {
    const isDue = this.#lanes.length === 0 || this.#overtakes >= OVERTAKES_MAX
    return isDue && this.#retries.length > 0 ? this.#retries : this.#lanes.at(0)
  }

  #takeTurn(lane: Lane): void {
    lane.shift()
    const retries = this.#retries
    this.#overtakes = lane === retries || retries.length === 0 ? 0 : this.#overtakes + 1
    if (lane === retries) return
    this.#lanes.shift()
    if (lane.length > 0) this.#lanes.push(lane)
  }

  #start(start: Start, nowMs: number): void {
    const { stream, budget, arrivedMs } = start
    if (budget !== undefined) {
      start.startMs = nowMs
      if (this.#intake.started(nowMs)) this.#rate.leaveTime()
      if (!budget.isRetry) budget.forecast.started(nowMs - arrivedMs, budget.ms, nowMs)
    }
    this.#backlogStarts++
    start.run()
    if (stream.hasSettled) this.#pace.refund()
    else if (budget !== undefined) {
      start.isAsync = true
      this.#rate.started(budget.ms, nowMs)
    }
    this.#pace.spend()
  }

  /** Sheds a call that is too late. @returns false if it has ended */
  #isWanted(start: Start, nowMs: number): boolean {
    const { stream, budget, arrivedMs } = start
    if (!stream.isRunning || budget === undefined) return stream.isRunning
    const waitedMs = nowMs - arrivedMs
    const mayOutlast = stream.setup.kind === 'stream'
    if (!budget.forecast.isTooLate(waitedMs, budget.ms, true, mayOutlast)) return true
    budget.forecast.shed(budget.ms, nowMs)
    start.shed(waitedMs)
    return false
  }

  #sweep(): void {
    const nowMs = this.#environment.monotonicMs()
    if (nowMs - this.#sweptMs < SWEEP_MS) return
    this.#sweptMs = nowMs
    const gapMs = (nowMs - this.#backlogSinceMs) / Math.max(1, this.#backlogStarts)
    for (let index = 0; index <= this.#lanes.length; index++) {
      const lane = this.#lanes.at(index) ?? this.#retries
      for (let at = 0, ahead = 0; at < lane.length; at++) {
        const start = lane.at(at) as Start
        if (!this.#isWanted(start, nowMs)) continue
        if (this.#backlogStarts > 0 && isOutOfReach(start, ahead, gapMs, nowMs))
          start.shed(nowMs - start.arrivedMs)
        else ahead++
      }
    }
  }
}

/**
 * Returns whether the calls ahead leave no time for one whose timeout is near. The whole rest of a
 * burst becomes too late at once, and a refusal at that moment would not reach its caller in time.
 *
 * @param gapMs the usual time between two starts
 */
function isOutOfReach(
  { budget, arrivedMs }: Start,
  ahead: number,
  gapMs: number,
  nowMs: number,
): boolean {
  if (budget === undefined) return false
  const leftMs = arrivedMs + budget.ms - nowMs
  if (leftMs > PROVIDER_MARGIN.share * budget.ms) return false
  return ahead * Math.min(gapMs, budget.forecast.quickestMs) > leftMs
}
