// @ts-check
/** Collects the differences of many seeds by scenario and kind of call, and writes them as text. */
import { differencesOf, firstOfEachKind } from './compare.js'

/** @import { Difference, Observation, Run } from './compare.js' */

/**
 * The seeds in which one kind of call of one scenario differs.
 *
 * @typedef {object} Group
 * @property {string} scenario
 * @property {number[]} seeds
 * @property {Difference} first the difference in the first of these seeds
 */

/**
 * The seeds of one scenario that could not be compared, because a side has failed in the same way.
 *
 * @typedef {object} Failure
 * @property {string} scenario
 * @property {number[]} seeds
 * @property {{ ours: string | undefined, theirs: string | undefined }} reasons
 */

/** The text lists this many seeds of a group, which fit on a line. The JSON has all of them. */
const SEEDS_SHOWN = 8
/** The summary shows this much of a value, which fills two lines of a terminal. */
const VALUE_LENGTH_MAX = 200
const HEADINGS = { values: 'Differences in values', times: 'Differences only in times' }

/** The result of a comparison, which grows with each pair of runs. */
export class Report {
  /** @type {Record<string, { compared: number, observations: number, differing: number[] }>} */
  #scenarios = {}
  /** @type {Map<string, Group>} */
  #groups = new Map()
  /** @type {Map<string, Failure>} */
  #failures = new Map()

  /**
   * Compares the two runs of a seed.
   *
   * @param {{ scenario: string, seed: number, ours: Run, theirs: Run }} runs
   */
  add({ scenario, seed, ours, theirs }) {
    const counts = (this.#scenarios[scenario] ??= { compared: 0, observations: 0, differing: [] })
    const reasons = { ours: failureOf(ours), theirs: failureOf(theirs) }
    if (reasons.ours !== undefined || reasons.theirs !== undefined) {
      const key = JSON.stringify([scenario, reasons])
      if (!this.#failures.has(key)) this.#failures.set(key, { scenario, seeds: [], reasons })
      this.#failures.get(key)?.seeds.push(seed)
      return
    }
    const differences = firstOfEachKind(differencesOf(ours.observations, theirs.observations))
    counts.compared++
    counts.observations += ours.observations.length
    if (differences.length > 0) counts.differing.push(seed)
    for (const first of differences) {
      const key = `${scenario} ${first.kind} ${first.aspect}`
      if (!this.#groups.has(key)) this.#groups.set(key, { scenario, seeds: [], first })
      this.#groups.get(key)?.seeds.push(seed)
    }
  }

  /** The verdict is `equal` only if there are runs, and every one of them has been compared. */
  get verdict() {
    const failures = [...this.#failures.values()]
    const isOneSided = failures.some(({ reasons }) => !reasons.ours || !reasons.theirs)
    if (this.#groups.size > 0 || isOneSided) return 'different'
    const isEmpty = Object.keys(this.#scenarios).length === 0
    return failures.length > 0 || isEmpty ? 'inconclusive' : 'equal'
  }

  toJSON() {
    const groups = [...this.#groups].sort(([one], [other]) => one.localeCompare(other))
    return {
      verdict: this.verdict,
      scenarios: this.#scenarios,
      differences: groups.map(([, group]) => group),
      failures: [...this.#failures.values()],
    }
  }

  toString() {
    const { scenarios, differences, failures } = this.toJSON()
    const sections = Object.entries(HEADINGS).map(([aspect, heading]) => {
      const groups = differences.filter(({ first }) => first.aspect === aspect)
      return section(heading, groups.flatMap(groupLines))
    })
    const totals = Object.entries(scenarios).map(([name, counts]) => {
      const { compared, observations, differing } = counts
      const result =
        differing.length > 0 ? `differences in ${seedsText(differing)}` : 'none differs'
      return `${name}: compared ${compared} seeds with ${observations} observations, ${result}`
    })
    return [
      ...sections.flat(),
      ...section('Runs that failed, and were not compared', failures.flatMap(failureLines)),
      ...section('Scenarios', totals),
    ].join('\n')
  }
}

/**
 * Describes one seed: its plan, and the first difference of each source, with whole values.
 *
 * @param {{ scenario: string, seed: number, ours: Run, theirs: Run }} runs
 */
export function detailsOf({ scenario, seed, ours, theirs }) {
  const hasFailed = failureOf(ours) !== undefined || failureOf(theirs) !== undefined
  const differences = hasFailed ? [] : differencesOf(ours.observations, theirs.observations)
  const lines = differences.flatMap((difference) => [
    `${difference.kind} differs in ${difference.aspect}`,
    ...differenceLines(difference, Infinity),
  ])
  const plan = `plan: ${JSON.stringify(ours.plan ?? theirs.plan)}`
  return section(`Seed ${seed} of ${scenario}`, [plan, ...lines]).join('\n')
}

function failureOf(/** @type {Run} */ { failure, observations }) {
  if (failure !== undefined) return failure || 'an error without a message'
  return observations.length === 0 ? 'nothing was observed' : undefined
}

/** @param {string} heading @param {string[]} lines */
function section(heading, lines) {
  return lines.length === 0 ? [] : [`${heading}:`, ...lines.map((line) => `  ${line}`), '']
}

function groupLines(/** @type {Group} */ { scenario, seeds, first }) {
  return [
    `${scenario}, ${first.kind}: ${seedsText(seeds)}`,
    ...differenceLines(first, VALUE_LENGTH_MAX),
  ]
}

function failureLines(/** @type {Failure} */ { scenario, seeds, reasons }) {
  return [
    `${scenario}: ${seedsText(seeds)}`,
    `    this tree: ${reasons.ours ?? 'ran to its end'}`,
    `    the other: ${reasons.theirs ?? 'ran to its end'}`,
  ]
}

/** @param {Difference} difference @param {number} lengthMax */
function differenceLines({ source, index, ours, theirs }, lengthMax) {
  return [
    `  ${source}, result ${index + 1}`,
    `    this tree: ${observationText(ours, lengthMax)}`,
    `    the other: ${observationText(theirs, lengthMax)}`,
  ]
}

/** @param {Observation | undefined} observation @param {number} lengthMax */
function observationText(observation, lengthMax) {
  if (observation === undefined) return 'nothing'
  const { value, timesMs } = observation
  const shown = value.length > lengthMax ? `${value.slice(0, lengthMax)}…` : value
  const times = timesMs.filter((ms) => ms !== undefined).map((ms) => Number(ms.toFixed(3)))
  return times.length === 0 ? shown : `${shown} at ${times.join(', ')} ms`
}

function seedsText(/** @type {number[]} */ seeds) {
  const more = seeds.length > SEEDS_SHOWN ? ', …' : ''
  const count = seeds.length === 1 ? '1 seed' : `${seeds.length} seeds`
  return `${count} (${seeds.slice(0, SEEDS_SHOWN).join(', ')}${more})`
}
