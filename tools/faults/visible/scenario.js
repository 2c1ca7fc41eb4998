/** Plants one problem at a time, and looks for it in the metrics, the dashboard and the alerts. */
import { spawnSync } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { networkAbsence } from '../hosts/network.js'
import { withHarness } from '../common/run-harness.js'
import { withDirectory } from '../../harness/temp-folder.js'
import { RATE_SCRAPES, continued, firedAlerts } from './alerts.js'
import { PIDS, WatchedCluster, canMount, chromiumPath } from './cluster.js'
import { PROBLEMS } from './problems.js'

const SEEN_WITHIN_MS = 15_000
const SCRAPE_MS = 1_000
const WELL = 'No problems found.'

export const about = 'each planted problem shows in the metrics, the dashboard, health and an alert'

export const options = {
  problem: {
    default: 'all',
    choices: ['all', 'none', ...Object.keys(PROBLEMS)],
    about: 'what is planted; none is a rolling restart. $SCREENSHOTS names a folder for pictures',
  },
}

export const variants = [{}]

/** @returns {string | undefined} */
export function absence() {
  if (chromiumPath() === undefined) return 'chromium is not installed'
  return spawnSync('promtool', ['--version']).error && 'promtool is not installed'
}

/**
 * @typedef {{ problem: string, problems: string[], alerts: string[], metricsMs?: number, dashboardMs?: number, sentence?: string }} Outcome
 * @typedef {Omit<Outcome, 'problem' | 'alerts'> & { scrapes: import('./alerts.js').Scrape[] }} Findings
 * @param {{ problem: string }} settings
 * @returns {Promise<{ ok: boolean, problems: string[], outcomes: Outcome[], skipped: string[] }>}
 */
export async function run({ problem }) {
  const [outcomes, skipped] = [[], []]
  for (const name of problem === 'all' ? ['none', ...Object.keys(PROBLEMS)] : [problem]) {
    const { needs } = PROBLEMS[name] ?? {}
    const obstacle =
      (needs === 'small-disk' && !canMount() && 'unshare cannot mount a tmpfs here') ||
      ((needs === 'instances' || needs === 'dns') && networkAbsence())
    if (obstacle) {
      console.error(`  ${name} is skipped: ${obstacle}`)
      skipped.push(name)
      continue
    }
    const outcome = await withDirectory((directory) => runOne(name, directory))
    const { metricsMs, dashboardMs, alerts, sentence } = outcome
    const times = name === 'none' ? '' : `metrics ${metricsMs} ms, dashboard ${dashboardMs} ms, `
    console.error(`  ${name.padEnd(18)} ${times}alerts: ${alerts.join(', ') || 'none'}`)
    if (sentence !== undefined) console.error(`    ${sentence}`)
    outcomes.push(outcome)
  }
  const problems = outcomes.flatMap((one) => one.problems.map((text) => `${one.problem}: ${text}`))
  return { ok: problems.length === 0, problems, outcomes, skipped }
}

/**
 * @param {string} name
 * @param {string} directory
 * @returns {Promise<Outcome>}
 */
async function runOne(name, directory) {
  const problem = PROBLEMS[name]
  const cluster = new WatchedCluster(directory, problem?.needs)
  const { scrapes, problems, ...seen } = await withHarness(300, async (harness) => {
    await cluster.start(harness)
    await untilWell(cluster)
    const found = await (problem === undefined ? restartAll(cluster) : plant(cluster, problem))
    await cluster.screenshot(name)
    return found
  }).finally(() => cluster.end())
  const alerts = await firedAlerts(directory, continued(scrapes, problem?.growing))
  if (problem === undefined) problems.push(...alerts.map((alert) => `${alert} fires`))
  const silent = [problem?.alert ?? []].flat().filter((alert) => !alerts.includes(alert))
  problems.push(...silent.map((alert) => `${alert} does not fire`))
  return { problem: name, problems, alerts, ...seen }
}

/** @param {WatchedCluster} cluster */
async function untilWell(cluster) {
  for (let left = 60; ; left--) {
    const sentences = await cluster.firstScreen()
    if (sentences.join() === WELL) return
    if (left === 0)
      throw new Error(`the dashboard of a healthy cluster says: ${sentences.join(' ')}`)
    await sleep(500)
  }
}

/**
 * @param {WatchedCluster} cluster
 * @param {import('./problems.js').Problem} problem
 * @returns {Promise<Findings>}
 */
async function plant(cluster, problem) {
  const scrapes = [await cluster.scrape()]
  const problems = problem.isInMetrics(scrapes[0])
    ? ['the metrics show it before it is planted']
    : []
  const { witness, witnessed = problem.sentence } = problem
  const isInHealth = async () =>
    witness === undefined ||
    (await cluster.node(witness).ask('problems')).some((one) => witnessed.test(one))
  let isWitnessed = (await isInHealth()) && witness === undefined
  // What comes and goes takes a while to plant, and the alerts need to see it grow.
  const planting = problem.plant(cluster).then(() => false)
  while (await Promise.race([planting, sleep(SCRAPE_MS / 2, true)])) {
    scrapes.push(await cluster.scrape())
  }
  const startMs = performance.now()
  const elapsedMs = () => Math.round(performance.now() - startMs)
  let metricsMs, dashboardMs, sentence
  // The alerts need a few scrapes with the problem, to know how its counters grow.
  for (
    let shown = 0;
    elapsedMs() < SEEN_WITHIN_MS && (shown < RATE_SCRAPES || sentence === undefined || !isWitnessed);
  ) {
    await sleep(SCRAPE_MS / 2)
    scrapes.push(await cluster.scrape())
    if (problem.isInMetrics(scrapes.at(-1))) metricsMs ??= elapsedMs()
    if (metricsMs !== undefined) shown++
    sentence ??= (await cluster.firstScreen()).find((one) => problem.sentence.test(one))
    if (sentence !== undefined) dashboardMs ??= elapsedMs()
    isWitnessed ||= await isInHealth()
  }
  if (!(metricsMs <= SEEN_WITHIN_MS)) problems.push('the metrics do not show it in time')
  if (!(dashboardMs <= SEEN_WITHIN_MS)) {
    problems.push(
      `the dashboard does not show it in time: ${(await cluster.firstScreen()).join(' ')}`,
    )
  }
  if (!isWitnessed) problems.push(`the health of node ${witness} does not show it in time`)
  const isReady = await cluster.node(3).ask('isReady')
  if (isReady !== (problem.isReady ?? isReady)) problems.push(`node 3 has ready: ${isReady}`)
  return { problems, scrapes, metricsMs, dashboardMs, sentence }
}

/**
 * @param {WatchedCluster} cluster
 * @returns {Promise<Findings>}
 */
async function restartAll(cluster) {
  const scrapes = []
  const sentences = new Set()
  const watch = async (seconds) => {
    for (let second = 0; second < seconds; second++) {
      await sleep(SCRAPE_MS)
      scrapes.push(await cluster.scrape())
      for (const one of await cluster.firstScreen()) if (one !== WELL) sentences.add(one)
    }
  }
  // Longer than the time after which a lock or a queue counts as stuck.
  await watch(12)
  const restarts = (async () => {
    for (const pid of PIDS) await cluster.restart(pid)
    await untilWell(cluster)
  })()
  while (await Promise.race([restarts, sleep(SCRAPE_MS, true)]))
    scrapes.push(await cluster.scrape())
  await watch(RATE_SCRAPES)
  return { problems: [...sentences], scrapes }
}
