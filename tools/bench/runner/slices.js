// @ts-check
/**
 * Measures two builds that both keep running, in short alternating slices. Whatever else the
 * machine does then slows both alike.
 */

/**
 * @typedef {(ms: number) => Promise<Record<string, number>>} Load runs for about this long, and
 *   returns its figures
 * @typedef {Record<string, Load>} Loads by a part of the names of their figures
 * @typedef {object} Rig the processes of one build
 * @property {string} name a part of the names of its figures
 * @property {(use: (loads: Loads) => Promise<void>) => Promise<unknown>} open they end with `use`
 */

const SLICE_MS = 100
/** V8 needs thousands of serial requests to compile their path. */
const WARM_UP_SLICES = 12

/**
 * @param {readonly Rig[]} rigs
 * @param {readonly (() => void)[]} selectors each makes new processes load one of the two builds
 * @param {{ slices: number, wanted: readonly string[] }} options
 * @returns {Promise<Record<string, number>[][]>} pairs of neighbouring slices
 */
export async function alternateSlices(rigs, [selectFirst, selectSecond], { slices, wanted }) {
  const isWanted = (/** @type {string[]} */ ...parts) =>
    wanted.some((figure) => parts.every((part) => figure.includes(part)))
  /** @type {Record<string, number>[][]} */
  const pairs = []
  for (const { name, open } of rigs.filter((rig) => isWanted(rig.name))) {
    selectFirst?.()
    await open(async (first) => {
      selectSecond?.()
      await open(async (second) => {
        for (const [load, one] of Object.entries(first)) {
          const other = second[load]
          if (other !== undefined && isWanted(name, load)) pairs.push(...(await alternate(one, other, slices)))
        }
      })
    })
  }
  return pairs
}

/** The order is AB BA AB …, which cancels a drift. @type {(a: Load, b: Load, slices: number) => Promise<Record<string, number>[][]>} */
async function alternate(a, b, slices) {
  const pairs = []
  for (let slice = -Math.min(WARM_UP_SLICES, slices); slice < slices; slice++) {
    const isReversed = slice % 2 !== 0
    const pair = [await (isReversed ? b : a)(SLICE_MS), await (isReversed ? a : b)(SLICE_MS)]
    if (slice >= 0) pairs.push(isReversed ? pair.toReversed() : pair)
  }
  return pairs
}

/**
 * Turns work that takes a count into work that takes a time, by the rate of its previous run.
 *
 * @param {(count: number) => Promise<unknown>} work
 * @param {number} [count] of the first run, and the smallest of any
 * @returns {(ms: number) => Promise<number>} returns the units of work per second
 */
export function timed(work, count = 100) {
  let perMs = 0
  return async (ms) => {
    const units = Math.max(count, Math.round(perMs * ms))
    const startMs = performance.now()
    await work(units)
    perMs = units / (performance.now() - startMs)
    return 1_000 * perMs
  }
}
