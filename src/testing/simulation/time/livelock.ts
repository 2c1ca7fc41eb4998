/** Detects code that schedules work without a delay for ever, so that virtual time stands still. */
import { ClusterError } from '../../../common/model/cluster-error.ts'

/** Maximum number of events per instant of virtual time. No correct simulation has more. */
const EVENTS_PER_MOMENT_MAX = 5_000_000
const ADVICE = 'look for code that schedules itself again without a delay'

/** Counts the events at the current instant of virtual time. */
export class LivelockDetector {
  #momentMs = 0
  #count = 0

  /**
   * Counts an event.
   * @throws ClusterError `CHECK_FAILED` after too many events at one instant
   */
  onEvent(nowMs: number): void {
    if (nowMs !== this.#momentMs) this.#count = 0
    this.#momentMs = nowMs
    if (++this.#count > EVENTS_PER_MOMENT_MAX)
      throw new ClusterError(
        'CHECK_FAILED',
        `${EVENTS_PER_MOMENT_MAX} events ran at ${nowMs} ms without time advancing: ${ADVICE}`,
      )
  }
}
