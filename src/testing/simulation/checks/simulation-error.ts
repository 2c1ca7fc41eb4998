/** The error of a simulation with a failed check. */
import { ClusterError, nameErrors } from '../../../common/model/cluster-error.ts'
import type { Violation } from '../world.ts'

/**
 * Thrown by `simulate` when a check fails. It carries the violation and the seed that reproduces
 * it. If an error of the simulated code failed the check, that error is its `cause`.
 */
export class SimulationError extends ClusterError {
  readonly violation: Violation
  readonly seed: number
  /** The diagram of the run, if `replay`, `replayAsync` or `explore` has thrown the error. */
  declare readonly marbles?: string | undefined
  /** Returns the page of the run, as that of an `ExploreFailure` does. It is set with `marbles`. */
  declare readonly toHtml?: (() => string) | undefined

  constructor(violation: Violation, seed: number, cause?: unknown) {
    const { atMs, check, detail } = violation
    // Marbles begin on a line of their own.
    const separator = detail.startsWith('\n') ? ':' : ': '
    const message = `${check}${separator}${detail} (at ${atMs} ms, seed ${seed})`
    super('CHECK_FAILED', message, cause === undefined ? undefined : { cause })
    this.violation = violation
    this.seed = seed
  }
}

nameErrors(SimulationError, 'SimulationError')
