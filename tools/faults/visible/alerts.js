/** Evaluates the shipped alert rules on recorded scrapes, with `promtool`. */
import { execFile } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const RULES = fileURLToPath(new URL('../../../examples/deploy/alerts.yaml', import.meta.url))
const STEP_MS = 1_000
const LATER_STEP_MS = 30_000
/** How many of the last scrapes must be alike, because the rates are taken from them. */
export const RATE_SCRAPES = 6
/** Longer than any rule waits. */
const CONTINUED_MS = 12 * 60_000
const COUNTER = /_(?:total|bucket|sum|count)\{/

/** @typedef {{ atMs: number, values: Map<string, number> }} Scrape by series, with its labels */

/**
 * @param {string} text the metrics of one process
 * @param {string} instance the label that Prometheus would add
 * @returns {[string, number][]}
 */
export function parseMetrics(text, instance) {
  return [...text.matchAll(/^(\w+\{.*)\} (\S+)$/gm)].map(([, series, value]) => [
    `${series},instance="${instance}"}`,
    Number(value),
  ])
}

/**
 * @param {Scrape} scrape
 * @param {string} name without `rx_cluster_`
 * @param {string[]} labels such as `pid="3"`
 * @returns {number[]}
 */
export function valuesOf({ values }, name, ...labels) {
  const matches = (series) =>
    series.startsWith(`rx_cluster_${name}{`) && labels.every((label) => series.includes(label))
  return [...values].flatMap(([series, value]) => (matches(series) ? [value] : []))
}

/**
 * Rules wait for minutes, so the scrapes are continued as if nothing changed: a gauge keeps its
 * last value, and a counter the rate that it had over the last `RATE_SCRAPES`.
 *
 * @param {Scrape[]} scrapes
 * @param {RegExp} [growing] gauges that are continued like counters
 * @returns {{ series: string, values: string }[]} the input series of a test of `promtool`
 */
export function continued(scrapes, growing) {
  const [first, earlier, last] = [scrapes[0], scrapes.at(-RATE_SCRAPES), scrapes.at(-1)]
  const steps = Array.from({ length: Math.ceil((last.atMs - first.atMs) / STEP_MS) }, (_, step) =>
    scrapes.findLast(({ atMs }) => atMs <= first.atMs + step * STEP_MS),
  )
  const names = new Set(scrapes.flatMap(({ values }) => [...values.keys()]))
  return [...names].map((series) => {
    // The clock of `promtool` starts at 0.
    const origin = series.includes('_timestamp_') ? Math.floor(first.atMs / 1_000) : 0
    const at = ({ values }) => (values.has(series) ? values.get(series) - origin : 'stale')
    const isRising = COUNTER.test(series) || growing?.test(series)
    const increase = isRising ? Math.max(0, at(last) - (earlier.values.get(series) ?? 0)) : 0
    const later = Array.from({ length: CONTINUED_MS / LATER_STEP_MS }, (_, step) => {
      const value = at(last) + (increase * step * LATER_STEP_MS) / (last.atMs - earlier.atMs)
      return `${value} _x${LATER_STEP_MS / STEP_MS - 1}`
    })
    const rest = last.values.has(series) ? later : ['stale']
    return { series, values: [...steps.map(at), ...rest].join(' ') }
  })
}

/**
 * @param {string} directory for the file of the test
 * @param {{ series: string, values: string }[]} series
 * @returns {Promise<string[]>} the alerts that have fired at any time
 */
export async function firedAlerts(directory, series) {
  const file = join(directory, 'alert-test.json')
  // The test expects no alert, so that `promtool` lists those that have fired.
  const expr = 'count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1h]))'
  const check = { expr, eval_time: `${CONTINUED_MS}ms`, exp_samples: [] }
  const test = { interval: `${STEP_MS}ms`, input_series: series, promql_expr_test: [check] }
  await writeFile(
    file,
    JSON.stringify({ rule_files: [RULES], evaluation_interval: '15s', tests: [test] }),
  )
  return new Promise((resolve, reject) => {
    execFile('promtool', ['test', 'rules', file], (error, out, err) => {
      const alerts = [...`${out}${err}`.matchAll(/\{alertname="(\w+)"\}/g)].map(([, name]) => name)
      if (error !== null && alerts.length === 0)
        reject(new Error(`promtool has failed: ${out}${err}`))
      else resolve(alerts)
    })
  })
}
