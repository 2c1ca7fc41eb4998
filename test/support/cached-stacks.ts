/**
 * Vitest maps each stack to the source anew, which took up to a quarter of the time of a simulation
 * with many errors. Most of their stacks repeat.
 */
const STACKS_MAX = 10_000

const prepare = Error.prepareStackTrace
const frames = new Map<string, string>()

if (prepare !== undefined) {
  // The simulation knows this function by its name.
  Error.prepareStackTrace = function prepareStackTrace(error, sites) {
    const head: string = prepare(error, [])
    const key = sites.join()
    if (frames.size === STACKS_MAX) frames.clear()
    if (!frames.has(key)) frames.set(key, prepare(error, sites).slice(head.length))
    return head + frames.get(key)
  }
}
