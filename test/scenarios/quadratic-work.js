/**
 * Finds the code that runs about once for each pair of things while they go through faults. V8 counts
 * every function and loop body, so the result does not depend on the machine.
 */
import { Session } from 'node:inspector/promises'

/** Both sizes are above the 256 subjects that a publisher follows one by one. */
const [SMALL, LARGE] = [260, 780]
/** Between 3 for linear work, and 9 for quadratic work. */
const GROWTH_MAX = 6
/** Below this, a count may jump because a batch has filled. */
const COUNT_MIN = LARGE ** 2 / 8

// Before the library is compiled, or its loops would have no counters.
const session = new Session()
session.connect()
await session.post('Profiler.enable')
await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true })
const { costsOf } = await import('../../tools/bench/recovery/costs.js')

/** Returns for each function how often its busiest part has run. */
async function countsOf(kind, count) {
  await costsOf({ kind, count })
  const { result } = await session.post('Profiler.takePreciseCoverage')
  const counts = new Map()
  for (const { url, functions } of result) {
    for (const { functionName, ranges } of functions) {
      const name = `${functionName} at character ${ranges[0].startOffset} of ${url}`
      counts.set(name, Math.max(...ranges.map((range) => range.count)))
    }
  }
  return counts
}

export async function quadraticWorkOf(kind) {
  const small = await countsOf(kind, SMALL)
  const large = await countsOf(kind, LARGE)
  return [...large]
    .filter(([name, count]) => count > Math.max(COUNT_MIN, GROWTH_MAX * (small.get(name) ?? 0)))
    .map(([name, count]) => `${name}: ${small.get(name)}, then ${count}`)
}
