/** Messages through a proxy that resets its connections repeatedly: losses and speed. */
import { median } from '../runner/contest.js'
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'

const FAULTS = fileURLToPath(new URL('../../faults/run.js', import.meta.url))

export const about = 'small objects over connections that are reset repeatedly'

export const options = {
  kills: { default: 10, about: 'resets (RST) of all connections' },
  messages: { default: 100_000, about: 'messages per run' },
  runs: { default: 5, about: 'runs; the figure is their median' },
}

/** @returns the sums of lost, duplicated and reordered messages, and the median of the speeds */
export async function run({ kills, messages, runs }, log) {
  const sums = { lost: 0, duplicated: 0, reordered: 0 }
  const speeds = []
  for (let round = 1; round <= runs; round++) {
    const result = await resets({ kills, messages, seed: round })
    for (const name of Object.keys(sums)) sums[name] += result[name]
    speeds.push(result.perSecond)
    log(
      `round ${round} of ${runs}: ${result.perSecond.toLocaleString('en-US')}/s, lost ${result.lost}`,
    )
  }
  return { name: 'flap', kills, messages, runs, ...sums, perSecond: median(speeds) }
}

/**
 * Runs the fault scenario. A run with losses exits with 1 and still has a result.
 *
 * @param {Record<string, number>} settings
 * @returns {Promise<Record<string, number>>}
 */
function resets(settings) {
  const flags = Object.entries(settings).map(([name, value]) => `--${name}=${value}`)
  return new Promise((resolve, reject) => {
    execFile(process.execPath, [FAULTS, 'resets', ...flags, '--json'], (error, out) => {
      const line = out.trimEnd().split('\n').at(-1)
      if (line.includes('"perSecond"')) resolve(JSON.parse(line))
      else reject(new Error(`the scenario "resets" failed: ${line}`, { cause: error }))
    })
  })
}

/** Draws the result of `run`. */
export function lines({ kills, messages, lost, duplicated, reordered, perSecond }) {
  return [
    `  ${messages.toLocaleString('en-US')} messages, ${kills} resets: lost ${lost}, duplicated ${duplicated}, reordered ${reordered}`,
    `  ${perSecond.toLocaleString('en-US')} messages/s (goal >= 100,000)`,
  ]
}
