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
