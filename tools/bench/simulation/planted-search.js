// @ts-check
/** The search for a failure that a planted bug has caused. */

/**
 * Returns the first failure whose plan passes without the bug. Any other shows a fault of the
 * correct code or of its check, so its seed is reported, and the search goes on.
 *
 * @template {{ seed: number, bugOnly: boolean }} Failure
 * @param {{ firstSeed?: number, seeds: number, skipped: (seed: number) => void }} options
 * @param {(range: { firstSeed: number, seeds: number }) => Promise<Failure | undefined> | Failure | undefined} search
 *   returns the first failure in a range of seeds
 * @returns {Promise<Failure | undefined>}
 */
export async function firstOfBug({ firstSeed = 1, seeds, skipped }, search) {
  const end = firstSeed + seeds
  for (let next = firstSeed; next < end;) {
    const found = await search({ firstSeed: next, seeds: end - next })
    if (found === undefined || found.bugOnly) return found
    skipped(found.seed)
    next = found.seed + 1
  }
  return undefined
}

/** The options that choose a search's faults. The other fields describe the protocol and its workload. */
const SEARCH_OPTIONS = new Set(['strict', 'processFaults', 'fakeFaults', 'envelopeFaults', 'timingFaults', 'recoveryFaults'])

/**
 * Returns a scenario with default options.
 *
 * @param {object} scenario
 */
export function withDefaultOptions(scenario) {
  return Object.fromEntries(Object.entries(scenario).filter(([key]) => !SEARCH_OPTIONS.has(key)))
}

/**
 * Runs a search until it ends, or until this process has used `seconds` of CPU time.
 *
 * @template Result
 * @param {number} seconds
 * @param {(signal: AbortSignal) => Promise<Result>} search
 * @returns {Promise<Result | undefined>} undefined if the time was up
 */
export async function withinCpuSeconds(seconds, search) {
  const start = process.cpuUsage()
  const controller = new AbortController()
  // `explore` yields between seeds, so this timer fires after each one.
  const timer = setInterval(() => {
    const { user, system } = process.cpuUsage(start)
    if (user + system >= seconds * 1e6) controller.abort()
  }, 1)
  try {
    return await search(controller.signal)
  } catch (error) {
    if (error !== controller.signal.reason) throw error
    return undefined
  } finally {
    clearInterval(timer)
  }
}
