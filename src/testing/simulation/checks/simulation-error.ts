/** The error of a simulation with a failed check. */
import { escapeMessage, escapeText } from '../../../common/base/escape-text.ts'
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
    const message = `${violationText(violation)} (at ${violation.atMs} ms, seed ${seed})`
    super('CHECK_FAILED', message, cause === undefined ? undefined : { cause })
    this.violation = violation
    this.seed = seed
  }
}

nameErrors(SimulationError, 'SimulationError')

/** Writes the name of a check and its detail, which are users' text, for a terminal. */
export function violationText({ check, detail }: Violation): string {
  // Marbles begin on a line of their own.
  const separator = detail.startsWith('\n') ? ':' : ': '
  return escapeText(`${check}${separator}`) + escapeMessage(detail)
}
