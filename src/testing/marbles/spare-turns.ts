/** Works around a bug in the run mode of RxJS 7's `TestScheduler`. */
import type { SchedulerAction } from 'rxjs'

type Work<T> = (this: SchedulerAction<T>, state?: T) => void

/** The error that RxJS throws when a timer's scheduled action finds no timer due. */
const SPARE_TURN = 'Expected a due immediate or interval'

/**
 * Wraps scheduled work to ignore the `SPARE_TURN` error. RxJS schedules one action per timer, but
 * each action runs one due timer, not necessarily its own. If that timer cancels the action's own
 * timer, one action is left over with nothing to run, which is harmless.
 */
export function ignoringSpareTurn<T>(work: Work<T>): Work<T> {
  return function (state) {
    try {
      work.call(this, state)
    } catch (error) {
      if (Object(error).message !== SPARE_TURN) throw error
    }
  }
}
