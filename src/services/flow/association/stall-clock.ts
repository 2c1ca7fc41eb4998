/** Measures the time in which this process runs, so that no peer is blamed for a stall here. */
import { type Observable, defer, first, repeat } from 'rxjs'
import type { Environment } from '../../../common/ports/environment.ts'
import { delayOf } from '../../../common/ports/long-timer.ts'
import { STALL_MS } from '../tuning.ts'

/** Notices a stall by a tick that is overdue. */
export class StallClock {
  /** When the tick that is due was scheduled, or a stall has ended. Infinity while none is due. */
  tickedMs = Infinity
  /** The `runningMs` at the end of the last stall. */
  wokenMs = -Infinity
  readonly #environment: Environment
  readonly #onStalled: (stalledMs: number) => void
  #stalledMs = 0

  constructor(environment: Environment, onStalled: (stalledMs: number) => void) {
    this.#environment = environment
    this.#onStalled = onStalled
  }

  /** The monotonic clock without the stalls. */
  get runningMs(): number {
    const nowMs = this.#environment.monotonicMs()
    this.notice(nowMs)
    return nowMs - this.#stalledMs
  }

  /** For how long the process has run since its last stall; Infinity if it has had none. */
  get awakeMs(): number {
    return this.runningMs - this.wokenMs
  }

  notice(nowMs: number): void {
    const stalledMs = nowMs - this.tickedMs
    if (stalledMs < STALL_MS) return
    this.tickedMs = nowMs
    this.#stalledMs += stalledMs
    this.wokenMs = nowMs - this.#stalledMs
    this.#onStalled(stalledMs)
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
