/** Works around a fault in the run mode of RxJS 7's `TestScheduler`. */
import type { SchedulerAction } from 'rxjs'

type Work<T> = (this: SchedulerAction<T>, state?: T) => void

/** What RxJS throws in a turn that finds no timer due. */
const SPARE_TURN = 'Expected a due immediate or interval'

/**
 * Returns scheduled work that ignores a spare turn. RxJS gives each timer a turn, which runs the oldest
 * due timer. If that timer cancels the turn's owner, its own turn is left over, and nothing is lost.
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
