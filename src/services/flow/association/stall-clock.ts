/** Measures the time in which this process runs, so that no peer is blamed for a stall here. */
import { type Observable, defer, first, repeat } from 'rxjs'
import type { Environment } from '../../../common/ports/environment.ts'
import { delayOf } from '../../../common/ports/long-timer.ts'
import { CATCH_UP_MS, LATE_MS, LONG_STALL_MS, RETURN_MS, STALL_MS } from '../tuning.ts'

/** Notices a stall by a tick that is overdue. */
export class StallClock {
  /** When the tick that is due was scheduled, or a stall has ended. Infinity while none is due. */
  tickedMs = Infinity
  /** The `runningMs` at the end of the last stall. */
  wokenMs = -Infinity
  readonly #environment: Environment
  readonly #onStalled: (isLong: boolean) => void
  #stalledMs = 0
  /** The `runningMs` at the end of the last stall of `LONG_STALL_MS` or more. */
  #longWokenMs = -Infinity

  constructor(environment: Environment, onStalled: (isLong: boolean) => void) {
    this.#environment = environment
    this.#onStalled = onStalled
  }

  /** The monotonic clock without the stalls. */
  get runningMs(): number {
    const nowMs = this.#environment.monotonicMs()
    this.notice(nowMs)
    return nowMs - this.#stalledMs
  }

  /** Whether this process has woken so recently that its peers may still be reconnecting. */
  get expectsPeersBack(): boolean {
    return this.runningMs - this.wokenMs < RETURN_MS
  }

  /** Whether the last stall may be the cause of a loss that this process notices now. */
  get explainsLoss(): boolean {
    return this.runningMs - this.wokenMs < LATE_MS
  }

  /** Whether a recent stall was so long that peers may have gone on without this process. */
  get mayHaveBeenLost(): boolean {
    return this.runningMs - this.#longWokenMs < LATE_MS
  }

  /** Returns whether calls may still be waiting for the catch-up that began at this `wokenMs`. */
  isWithinCatchUp(wokenMs: number = -Infinity): boolean {
    return this.runningMs - wokenMs < CATCH_UP_MS
  }

  notice(nowMs: number): void {
    const stalledMs = nowMs - this.tickedMs
    if (stalledMs < STALL_MS) return
    this.tickedMs = nowMs
    this.#stalledMs += stalledMs
    this.wokenMs = nowMs - this.#stalledMs
    const isLong = stalledMs >= LONG_STALL_MS
    if (isLong) this.#longWokenMs = this.wokenMs
    this.#onStalled(isLong)
  }

  /** Emits once the process has run for this long. */
  after(delayMs: number): Observable<unknown> {
    return defer(() => {
      const endMs = this.runningMs + delayMs
      const leftMs = (): number => Math.round(endMs - this.runningMs)
      return defer(() => delayOf(leftMs(), this.#environment.scheduler)).pipe(
        repeat(),
        first(() => leftMs() <= 0),
      )
    })
  }
}
