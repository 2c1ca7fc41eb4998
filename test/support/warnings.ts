/** Holds back the library's warnings, so that `refuse-warnings.ts` can fail the test that caused one. */

/**
 * Closing warns after a second, so it depends on the load of the machine. The library's own scenarios
 * provoke errors on purpose, and those set `strict: false`.
 * Its simulations also strain nodes on purpose, and many only check a call, for which no time must pass.
 */
const ALWAYS_ALLOWED = /closeTimeoutMs|^explore: the scenario may not test|^a real node \d+ would warn|^no time passed/

const warnings: string[] = []
const allowed: RegExp[] = []
const { emitWarning } = process

process.emitWarning = (warning: string | Error, ...rest: unknown[]): void => {
  if (rest[0] === 'ClusterWarning') warnings.push(`${warning}`)
  else Reflect.apply(emitWarning, process, [warning, ...rest])
}

/** Lets the current test cause warnings that match. */
export function allowWarnings(pattern: RegExp): void {
  allowed.push(pattern)
}

/** Returns the warnings since the last call that were not allowed, and ends all allowances. */
export function takeUnexpectedWarnings(): string[] {
  const patterns = [ALWAYS_ALLOWED, ...allowed.splice(0)]
  return warnings.splice(0).filter((one) => !patterns.some((pattern) => pattern.test(one)))
}
