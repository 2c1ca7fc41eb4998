/** A service of identical instances is scaled, replaced, killed and troubled under steady load. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { freePortRange } from '../../harness/port-range.js'
import { Load } from './load.js'
import { Pm2, findPm2 } from './pm2.js'
import { Pods } from './pods.js'
import { TROUBLES, writeSecrets, newSecret } from './troubles.js'
import { withHarness } from '../common/run-harness.js'
import { withDirectory } from '../../harness/temp-folder.js'

const SERVICE = fileURLToPath(new URL('service.js', import.meta.url))
/** The ports that joinCluster may try. */
const PORT_COUNT = 64
const SETTLE_MS = 60_000
const STEADY_MS = 1_500
const PROBLEMS_SHOWN_MAX = 20
/** Of a cluster on one host, a stale DNS cache, and a busy machine. */
const EXPECTED_WARNINGS =
  /on this host only|is waiting to join|is closing, and will wait|--trace-warnings|^this process stalled/
/** Expected only about a killed process. Under pm2, its successor gets the same port and pid. */
const WARNINGS_OF_THE_KILL = /^(link down|dead letter|refused by peer) /
/** It names no peer. The audit fails for each failed call that a kill does not explain. */
const CALL_TO_THE_KILLED = /^call failed .*"reason":"PEER_DOWN"/

/**
 * @typedef {object} Setup
 * @property {string} service
 * @property {NodeJS.ProcessEnv} env
 * @property {number} cacheMs
 * @property {(line: string) => void} onLine
 * @property {(id: number) => Promise<void>} untilListening
 */

export const about =
  'identical instances scale, are replaced, killed and troubled, as pods and under pm2'

export const options = {
  under: { default: 'both', choices: ['both', 'pods', 'pm2'], about: 'what runs the instances' },
  scheme: { default: 'tcp', choices: ['tcp', 'tls'], about: 'ZeroMQ, or TLS with the secret' },
  cache: { default: 30, about: 'seconds for which the name server caches' },
  replacements: { default: 3, about: 'how often all instances are replaced' },
  trouble: {
    default: 'all',
    choices: ['all', 'none', ...Object.keys(TROUBLES)],
    about: 'what else goes wrong',
  },
}

export const variants = [{}]

export function absence() {
  return process.platform === 'linux' ? undefined : 'it needs the loopback addresses of Linux'
}

/** @param {{ under: string, scheme: string, cache: number, replacements: number, trouble: string }} settings */
export async function run(settings) {
  const runs = []
  for (const under of settings.under === 'both' ? ['pods', 'pm2'] : [settings.under]) {
    const result = await withDirectory((directory) => runUnder(under, directory, settings))
    console.error(`  ${JSON.stringify({ under, ...result, problems: undefined })}`)
    runs.push({ under, ...result })
  }
  const problems = runs.flatMap((one) => one.problems.map((text) => `${one.under}: ${text}`))
  const total = (key) => runs.reduce((sum, one) => sum + (one[key] ?? 0), 0)
  const figures = { messages: total('messages'), lost: total('lost') }
  return { ok: problems.length === 0, problems, ...figures, runs }
}

async function runUnder(under, directory, { scheme, cache, replacements, trouble }) {
  let program
  try {
    program = under === 'pm2' ? await findPm2(directory) : undefined
  } catch (error) {
    const skipped = `pm2 is not on the PATH, and cannot be installed: ${error.message.split('\n')[0]}`
    return { skipped, problems: [] }
  }
  const env = {
    ...process.env,
    CLUSTER_DNS: '',
    CLUSTER_PORT: `${await freePortRange(PORT_COUNT)}`,
    CLUSTER_SCHEME: scheme,
    RX_CLUSTER_SECRET: '',
    RX_CLUSTER_SECRET_FILE: join(directory, 'cluster.secret'),
    OUTAGE_FILE: join(directory, 'outage'),
  }
  writeSecrets(env, newSecret())
  const load = new Load()
  const until = async (what, holds) => {
    for (const endMs = Date.now() + SETTLE_MS; !(await holds()); await sleep(100)) {
      if (Date.now() > endMs) throw new Error([`${under}: ${what}`, ...load.unexpected].join('\n'))
    }
  }
  const expected = [EXPECTED_WARNINGS]
  const namesKilled = (line) =>
    [...load.replicas.values()].some(
      ({ isKilled, pid }) => isKilled && line.includes(`"peer":${pid}`),
    )
  const isExpected = (line) =>
    expected.some((pattern) => pattern.test(line)) ||
    (WARNINGS_OF_THE_KILL.test(line) && namesKilled(line)) ||
    (CALL_TO_THE_KILLED.test(line) && [...load.replicas.values()].some(({ isKilled }) => isKilled))
  const setup = {
    service: SERVICE,
    env,
    cacheMs: cache * 1_000,
    onLine: (line) => isExpected(line) || load.onLine(line),
    untilListening: (id) => until('an instance does not start', () => load.replicas.has(id)),
  }
  const replicas = program === undefined ? new Pods(setup) : new Pm2(setup, program, directory)
  const step = async (name, count, change) => {
    const startMs = Date.now()
    await change()
    await until(`the instances do not agree after ${name}`, () => load.isSettled(count))
    console.error(`  ${under}: ${name}, ${((Date.now() - startMs) / 1_000).toFixed(1)} s`)
    await sleep(STEADY_MS)
  }
  try {
    await withHarness(900, async () => {
      for (const count of [2, 6, 1, 4]) {
        await step(`scaling to ${count}`, count, () => replicas.scale(count))
      }
      for (let round = 1; round <= replacements; round++) {
        await step(`replacement ${round}`, 4, () => replicas.replace())
      }
      const scene = { pods: replicas, load, env, step, until, expected, cacheMs: setup.cacheMs }
      for (const [name, { needsPods, run: cause }] of Object.entries(TROUBLES)) {
        if (['all', name].includes(trouble) && (under === 'pods' || !needsPods)) await cause(scene)
      }
      await step('the kill', 4, () => {
        const { cronReplica } = load
        load.kill(cronReplica)
        return replicas.killed(cronReplica.id)
      })
    })
    await load.stop()
    const { problems, ...figures } = load.audit()
    return { ...figures, problems: problems.slice(0, PROBLEMS_SHOWN_MAX) }
  } finally {
    await load.stop()
    await replicas.end()
  }
}
