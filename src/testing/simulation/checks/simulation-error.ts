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
