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
  /**
   * Returns an HTML page of the run, like `ExploreFailure.toHtml`. It is set whenever `marbles` is.
   */
  declare readonly toHtml?: (() => string) | undefined

  constructor(violation: Violation, seed: number, cause?: unknown) {
    const message = `${violationText(violation)} (at ${violation.atMs} ms, seed ${seed})`
    super('CHECK_FAILED', message, cause === undefined ? undefined : { cause })
    this.violation = violation
    this.seed = seed
  }
}

nameErrors(SimulationError, 'SimulationError')

/**
 * Formats a violation for a terminal. Escapes the check's name and detail, which come from the
 * user.
 */
export function violationText({ check, detail }: Violation): string {
  // Omit the space if the detail starts on a new line, as marbles do.
  const separator = detail.startsWith('\n') ? ':' : ': '
  return escapeText(`${check}${separator}`) + escapeMessage(detail)
}
