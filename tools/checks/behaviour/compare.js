// @ts-check
/** Finds the differences between two runs of one simulation, for each kind of call. */

/**
 * One result that the application has seen, or one frame.
 *
 * @typedef {object} Observation
 * @property {string} kind the kind of call, such as `put`, or `frame`
 * @property {string} source who has seen it. The observations of one kind and source have an order
 * @property {string} value the result as text
 * @property {(number | undefined)[]} timesMs its virtual times, such as a call's start and end
 */

/**
 * The outcome of one simulation in one checkout.
 *
 * @typedef {object} Run
 * @property {Observation[]} observations
 * @property {string} [failure] why the simulation has not come to its end
 * @property {unknown} [plan]
 */

/**
 * Two observations in the same place that differ. A side without an observation there is undefined.
 *
 * @typedef {object} Difference
 * @property {string} kind
 * @property {'values' | 'times'} aspect `times` if the values are equal
 * @property {string} source
 * @property {number} index the place among the observations of this kind and source
 * @property {Observation | undefined} ours
 * @property {Observation | undefined} theirs
 */

/**
 * Returns the first difference of each source, earliest first. A difference in values takes
 * precedence over earlier ones in times, so a shift of the timing cannot hide a changed result.
 *
 * @param {Observation[]} ours
 * @param {Observation[]} theirs
 * @returns {Difference[]}
 */
export function differencesOf(ours, theirs) {
  /** @type {Map<string, { kind: string, source: string, sides: [Observation[], Observation[]] }>} */
  const groups = new Map()
  for (const [side, observations] of [ours, theirs].entries()) {
    for (const observation of observations) {
      const { kind, source } = observation
      const key = `${kind}\n${source}`
      if (!groups.has(key)) groups.set(key, { kind, source, sides: [[], []] })
      groups.get(key)?.sides[side]?.push(observation)
    }
  }
  const differences = [...groups.values()].flatMap(({ kind, source, sides }) => {
    const first = firstDifference(...sides)
    return first === undefined ? [] : [{ kind, source, ...first }]
  })
  return differences.sort((one, other) => timeOf(one) - timeOf(other))
}

/**
 * Keeps one difference of each kind of call: the first in values, or else the first in times.
 *
 * @param {Difference[]} differences earliest first
 */
export function firstOfEachKind(differences) {
  /** @type {Map<string, Difference>} */
  const firsts = new Map()
  for (const difference of differences) {
    const known = firsts.get(difference.kind)
    const isWorse = known?.aspect === 'times' && difference.aspect === 'values'
    if (known === undefined || isWorse) firsts.set(difference.kind, difference)
  }
  return [...firsts.values()]
}

/**
 * @param {Observation[]} ours
 * @param {Observation[]} theirs
 * @returns {Omit<Difference, 'kind' | 'source'> | undefined}
 */
function firstDifference(ours, theirs) {
  let firstInTimes
  for (let index = 0; index < Math.max(ours.length, theirs.length); index++) {
    const pair = { index, ours: ours[index], theirs: theirs[index] }
    if (pair.ours?.value !== pair.theirs?.value) return { ...pair, aspect: 'values' }
    if (`${pair.ours?.timesMs}` !== `${pair.theirs?.timesMs}`) firstInTimes ??= pair
  }
  return firstInTimes && { ...firstInTimes, aspect: 'times' }
}

/** Returns when a difference begins. One without a time is a final state, and so comes last. */
function timeOf(/** @type {Difference} */ { ours, theirs }) {
  const timesMs = [...(ours?.timesMs ?? []), ...(theirs?.timesMs ?? [])]
  return Math.min(Number.MAX_SAFE_INTEGER, ...timesMs.filter((ms) => ms !== undefined))
}
