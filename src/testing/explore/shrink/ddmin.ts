/** Delta debugging: minimizes a list that makes a test fail. */
import type { Runs } from '../shared/runs.ts'

/**
 * Removes items from a list while `fails` stays true: ddmin of Zeller and Hildebrandt (2002). If
 * `fails` is deterministic, the result is 1-minimal: removing any single item makes it pass.
 *
 * @param list must fail as a whole, which is not checked
 * @param fails returns whether a subset of the list, in its order, still fails
 */
export function* ddmin<T>(
  list: readonly T[],
  fails: (subset: readonly T[]) => boolean | Runs<boolean>,
): Runs<readonly T[]> {
  if (list.length === 0 || (yield* verdict(fails([])))) return []
  let remaining = list
  let granularity = 2
  while (remaining.length >= 2) {
    const chunkSize = Math.ceil(remaining.length / granularity)
    let smaller: readonly T[] | undefined
    for (let start = 0; start < remaining.length && smaller === undefined; start += chunkSize) {
      const complement = [...remaining.slice(0, start), ...remaining.slice(start + chunkSize)]
      if (complement.length > 0 && (yield* verdict(fails(complement)))) smaller = complement
    }
    if (smaller !== undefined) {
      remaining = smaller
      granularity = Math.max(2, Math.min(granularity - 1, remaining.length))
    } else {
      if (granularity >= remaining.length) break
      granularity = Math.min(remaining.length, granularity * 2)
    }
  }
  return remaining
}

function* verdict(fails: boolean | Runs<boolean>): Runs<boolean> {
  return typeof fails === 'boolean' ? fails : yield* fails
}
