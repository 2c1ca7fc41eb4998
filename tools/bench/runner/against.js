/**
 * Compares two builds in one run: `npm run bench -- NAME --against DIR`.
 *
 * Each round starts fresh processes, because two processes of one build differ by several percent
 * for as long as they live. A round gives one ratio per figure, and the spread of the rounds gives
 * the interval. Ratios are turned so that a smaller one is always worse: 0.95 means that this build
 * is 5 % slower, or takes 5 % more memory.
 */
import { availableParallelism, loadavg } from 'node:os'
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { median } from './contest.js'
import { estimateRatio } from './interval.js'
import { alternateSlices } from './slices.js'

/** A ratio below this counts as a loss. */
export const NOISE_RATIO = 0.95

/**
 * Measures both builds in `alternations` rounds; the one that was first in one round is second in
 * the next.
 *
 * @param benchmark exports `figures` (name → 'higher' or 'lower', whichever is better; or a
 *   function of the settings that returns them), and either
 *   `rigs(settings)` of `slices.js`, or `measure(settings, log)`, which returns a number per figure
 * @param directory the tree of the other build
 * @param figure only figures with this text in their name are wanted
 */
export async function compareBuilds(benchmark, settings, { directory, alternations, slices, figure, log }) {
  const other = resolve(directory)
  if (!existsSync(join(other, 'dist', 'index.js'))) {
    throw new Error(`there is no build in ${directory}: run \`npm ci && npm run build\` there`)
  }
  const better = typeof benchmark.figures === 'function' ? benchmark.figures(settings) : benchmark.figures
  const wanted = Object.keys(better).filter((name) => name.includes(figure))
  if (wanted.length === 0) {
    throw new Error(`no figure has "${figure}" in its name: ${Object.keys(better).join('; ')}`)
  }
  warnIfBusy(log)
  /** For each figure and round, the pairs of our value and theirs. */
  const rounds = Object.fromEntries(wanted.map((name) => [name, []]))
  for (let round = 0; round < alternations; round++) {
    const isOursFirst = round % 2 === 0
    const builds = isOursFirst ? [undefined, other] : [other, undefined]
    const pairs = await measureRound(benchmark, settings, builds, { slices, wanted })
    const ratios = wanted.map((name) => {
      const values = pairs.filter(([first]) => name in first).map((pair) => pair.map((one) => one[name]))
      rounds[name].push(isOursFirst ? values : values.map((pair) => pair.toReversed()))
      return `${name} ${ratioOf(rounds[name].at(-1), better[name]).toFixed(2)}`
    })
    log(`  round ${round + 1} of ${alternations}: ${ratios.join(', ')}`)
  }
  const figures = wanted.map((name) => judge(name, better[name], rounds[name]))
  return { against: directory, alternations, figures }
}

/** @returns pairs of measurements, each in the order of `builds` */
async function measureRound(benchmark, settings, builds, options) {
  try {
    if (benchmark.rigs !== undefined) {
      const openers = builds.map((build) => () => selectBuild(build))
      return await alternateSlices(benchmark.rigs(settings), openers, options)
    }
    const pair = []
    for (const build of builds) {
      selectBuild(build)
      pair.push(await benchmark.measure(settings, () => undefined))
    }
    return [pair]
  } finally {
    selectBuild(undefined)
  }
}

/** Draws the result of `compareBuilds`. */
export function comparisonLines({ figures, alternations, against }) {
  const rows = figures.map(({ figure, better, oursMedian, theirsMedian, ratio, interval, verdict }) => [
    `${figure} (${better} is better)`,
    format(oursMedian),
    format(theirsMedian),
    ratio?.toFixed(3) ?? '',
    interval?.map((bound) => bound.toFixed(3)).join(' to ') ?? '',
    verdict,
  ])
  const table = [['', 'this build', 'other build', 'ratio', '95 % interval', ''], ...rows]
  const widths = table[0].map((_, column) => Math.max(...table.map((row) => row[column].length)))
  const draw = (row) => {
    const cells = row.map((cell, column) =>
      column === 0 || column === 5 ? cell.padEnd(widths[column]) : cell.padStart(widths[column]),
    )
    return `  ${cells.join('  ').trimEnd()}`
  }
  return [`  ${alternations === 1 ? 'one round' : `${alternations} rounds`} against ${against}; a ratio below 1 is worse`, ...table.map(draw)]
}

/** Times by the wall clock vary by a multiple while other processes need the cores. */
function warnIfBusy(log) {
  const [load] = loadavg()
  const cores = availableParallelism()
  if (load < cores / 2) return
  log(`  load average ${load.toFixed(1)} on ${cores} cores: expect wide intervals, and trust CPU time and memory most`)
}

/** The child processes of a benchmark load the build that this variable names. */
function selectBuild(directory) {
  if (directory === undefined) delete process.env['RX_CLUSTER_BENCH_BUILD']
  else process.env['RX_CLUSTER_BENCH_BUILD'] = directory
}

/** The median ignores the slices that something else has disturbed. */
function ratioOf(pairs, better) {
  const ratios = pairs.map(([ours, theirs]) => {
    // A figure may be zero or negative, such as the growth of a heap; it has no ratio then.
    if (!(ours > 0 && theirs > 0)) return NaN
    return better === 'higher' ? ours / theirs : theirs / ours
  })
  return median(ratios.filter(Number.isFinite)) ?? NaN
}

function judge(figure, better, rounds) {
  const [ours, theirs] = [0, 1].map((side) => rounds.map((pairs) => median(pairs.map((pair) => pair[side]))))
  const measured = { figure, better, ours, theirs, oursMedian: median(ours), theirsMedian: median(theirs) }
  const ratios = rounds.map((pairs) => ratioOf(pairs, better))
  if (ratios.some(Number.isNaN)) return { ...measured, ratio: null, interval: null, verdict: 'not comparable' }
  const { ratio, interval } = estimateRatio(ratios)
  return { ...measured, ratio, interval, verdict: verdictOf(ratio, interval ?? [0, Infinity]) }
}

function verdictOf(ratio, [low, high]) {
  if (low >= NOISE_RATIO) return low > 1 ? 'better' : `at least ${NOISE_RATIO}`
  return ratio < NOISE_RATIO && high < 1 ? 'WORSE' : 'unsettled: add --alternations'
}

function format(value) {
  return value.toLocaleString('en-US', value < 1_000 ? { maximumSignificantDigits: 4 } : { maximumFractionDigits: 0 })
}
