/** The error of a simulation with a failed check. */
import { escapeMessage, escapeText } from '../../../common/base/escape-text.ts'
import { ClusterError, nameErrors } from '../../../common/model/cluster-error.ts'
import { type ExploreWarning, wayOutOf } from '../run-stats/counts.ts'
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

/** Adds the remedy of a warning to the error that it has caused, and how to accept the warning. */
export function withAdvice(error: SimulationError, warning?: ExploreWarning): SimulationError {
  if (warning === undefined) return error
  return withMessage(error, `${error.message}\n${adviceOf(warning)}`)
}

/** Returns the remedy of a warning, and how to accept the warning. */
export function adviceOf(warning: ExploreWarning): string {
  return `${escapeText(warning.remedy)}. ${wayOutOf(warning)}`
}

/** Replaces the message of an error, also in its stack. */
export function withMessage(error: SimulationError, message: string): SimulationError {
  error.stack = `${error.stack}`.replace(error.message, () => message)
  error.message = message
  return error
}

/**
 * Formats a violation for a terminal. Escapes the check's name and detail, which come from the
 * user.
 */
export function violationText({ check, detail }: Violation): string {
  // Omit the space if the detail starts on a new line, as marbles do.
  const separator = detail.startsWith('\n') ? ':' : ': '
  return escapeText(`${check}${separator}`) + escapeMessage(detail)
}
