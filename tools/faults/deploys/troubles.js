// @ts-check
/** What goes wrong around four instances. Each trouble leaves four, and throws if they mishandle it. */
import { randomBytes } from 'node:crypto'
import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { NAME } from './pods.js'

const NAME_SERVER_OUTAGE_MS = 6_000
const DATABASE_OUTAGE_MS = 6_000
/** Each of four instances tries again after 2 s. */
const JOB_FAILURES_MAX = 4 * (DATABASE_OUTAGE_MS / 2_000 + 1)
/** Longer than two rounds of the search. */
const SEARCH_MS = 12_000
/** `graceMs`, and the tick that ends it. */
const FORGOTTEN_MS = 17_000

/**
 * @typedef {object} Scene
 * @property {import('./pods.js').Pods} pods under pm2, only `scale` and `replace`
 * @property {import('./load.js').Load} load
 * @property {{ RX_CLUSTER_SECRET_FILE: string, OUTAGE_FILE: string }} env
 * @property {(name: string, count: number, change: () => Promise<unknown>) => Promise<void>} step
 * @property {(problem: string, holds: () => boolean) => Promise<void>} until
 * @property {RegExp[]} expected the warnings that are no problem
 * @property {number} cacheMs
 */

export const newSecret = () => `rxcs1_${randomBytes(32).toString('base64url')}`

/** @param {Scene['env']} env @param {...string} secrets */
export function writeSecrets({ RX_CLUSTER_SECRET_FILE: path }, ...secrets) {
  writeFileSync(`${path}.new`, secrets.join('\n'), { mode: 0o600 })
  renameSync(`${path}.new`, path)
}

/** @param {boolean} holds @param {string} problem */
function check(holds, problem) {
  if (!holds) throw new Error(problem)
}

/** A new pod that started alone would run the job twice, and miss messages. @param {Scene} scene */
async function nameServer({ pods, step, expected }) {
  expected.push(/cannot look up the members at .*ESERVFAIL/)
  await step('a rollout while the name server fails', 4, () =>
    Promise.all([pods.failNameServer(NAME_SERVER_OUTAGE_MS), pods.replace()]),
  )
}

/** It has its own name, as in the recipe, and a cache still lists its addresses for the first. @param {Scene} scene */
async function secondDeployment({ pods, step, until }) {
  await step('a second Deployment at the addresses of the first', 4, async () => {
    await pods.replace()
    const listed = pods.freed.slice(-4)
    const options = { cluster: 'chat.green', dns: 'green.test', listed }
    const green = await Promise.all(listed.map((host) => pods.startOutsider(host, options)))
    const isWhole = () => green.every(({ peers }) => peers === green.length - 1)
    await until('the second Deployment does not form a cluster', isWhole)
    await sleep(SEARCH_MS)
    check(isWhole(), 'the two Deployments have merged')
    for (const one of green) await one.stop()
  })
}

/** @param {Scene} scene */
async function failingJob({ load, env, step, until, expected }) {
  expected.push(/^job failed .*"sweep"/)
  await step('a job whose database is away', 4, async () => {
    writeFileSync(env.OUTAGE_FILE, '')
    await sleep(DATABASE_OUTAGE_MS)
    rmSync(env.OUTAGE_FILE)
    const [backAt, { failures }] = [Date.now(), load.sweeps]
    check(failures > 0 && failures <= JOB_FAILURES_MAX, `the job has failed ${failures} times`)
    await until('the job does not resume', () => load.sweeps.lastAt > backAt)
  })
}

/**
 * Five pods crash, and only the survivors remember their addresses. A preview with the same cluster
 * name and secret gets four. At the fifth, a pod of the Deployment starts, which knows nobody.
 *
 * @param {Scene} scene
 */
async function lostPeers({ pods, load, step, until, expected, cacheMs }) {
  expected.push(
    /stays apart from the node at .*preview\.test/,
    /cannot look up the members at .*ENOTFOUND/,
  )
  await step('scaling to 7', 7, () => pods.scale(7))
  await step('the loss of five', 2, async () => {
    const lost = load.running.slice(2)
    for (const one of lost) load.kill(one)
    pods.lose(lost.map(({ id }) => id))
    await sleep(Math.max(FORGOTTEN_MS, cacheMs + SEARCH_MS / 2))
  })
  await step('a preview and a pod at their addresses', 2, async () => {
    const listed = pods.freed.slice(-5, -1)
    const options = { cluster: 'chat', dns: 'preview.test', listed }
    const preview = await Promise.all(listed.map((host) => pods.startOutsider(host, options)))
    const back = await pods.startOutsider(`${pods.freed.at(-1)}`, { cluster: 'chat', dns: NAME })
    await until('the survivors do not find the fifth lost address', () => back.peers === 2)
    await sleep(SEARCH_MS)
    check(preview.every(({ peers }) => peers === 3) && back.peers === 2, 'the preview has merged')
    for (const one of [back, ...preview]) await one.stop()
  })
  await step('scaling to 4', 4, () => pods.scale(4))
}

/** @param {Scene} scene */
async function rotation({ pods, load, env, step }) {
  const [old, next] = [readFileSync(env.RX_CLUSTER_SECRET_FILE, 'utf8'), newSecret()]
  const before = `${load.running[0]?.secrets}`
  const steps = {
    'accepting a new secret': [old, next],
    'using it': [next, old],
    'dropping the old one': [next],
  }
  for (const [name, secrets] of Object.entries(steps)) {
    writeSecrets(env, ...secrets)
    await step(name, 4, () => pods.replace())
    const hasStep = load.running.every(
      (one) =>
        one.secrets.length === secrets.length &&
        one.secrets.indexOf(before) === secrets.indexOf(old),
    )
    check(hasStep, `not all instances have the secrets for ${name}`)
  }
}

/** @type {Record<string, { needsPods: boolean, run: (scene: Scene) => Promise<void> }>} */
export const TROUBLES = {
  'name-server': { needsPods: true, run: nameServer },
  'second-deployment': { needsPods: true, run: secondDeployment },
  'failing-job': { needsPods: false, run: failingJob },
  'lost-peers': { needsPods: true, run: lostPeers },
  rotation: { needsPods: false, run: rotation },
}
