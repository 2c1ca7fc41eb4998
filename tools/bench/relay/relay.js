/** A relay of webhooks on three instances, which publishes one message for each request: a topic beside Redis. */
import { loopbackCertificate, readPems } from '../../harness/certificates.js'
import { startRedis } from '../../harness/redis.js'
import { tempFolder } from '../../harness/temp-folder.js'
import { alternate, median, ratio, table } from '../runner/contest.js'
import { WorkerPool } from '../runner/worker-pool.js'
import { clusterOf, cpuUsOf } from '../streams/deployment.js'

/**
 * @typedef {{ runs: number, ms: number, rate: number, pending: number, 'warm-up-calls': number,
 *   text: boolean, only: string }} Settings
 * @typedef {import('./relay-users.js').Outcome & { cpuUs: number }} Outcome
 * @typedef {Record<'peak' | 'paced', (ms: number) => Promise<Outcome>> & { close(): void }} Relay
 * @typedef {{ settings: object, server?: { pid: number, close(): void } }} Bus
 * @typedef {Record<keyof typeof COLUMNS, number>} Round
 */

const INSTANCE = new URL('relay-instance.js', import.meta.url)
const USERS = new URL('relay-users.js', import.meta.url)
const INSTANCES = 3
/** V8 would shrink the heap of a contender that waits for its turn, and discard its optimized code. */
const STAYS_WARM = { execArgv: ['--no-memory-reducer'] }

/** By contender, prepares what connects the instances. @type {Record<string, () => Promise<Bus>>} */
const BUSES = {
  tls: async () => ({ settings: await clusterOf(INSTANCES, true) }),
  'tls awaited': async () => ({
    settings: { ...(await clusterOf(INSTANCES, true)), isAwaited: true },
  }),
  hardened: async () => ({ settings: await clusterOf(INSTANCES, false) }),
  'redis tls': async () => redisBus(await loopbackCertificate(tempFolder())),
  redis: () => redisBus(),
}
const NAMES = Object.keys(BUSES)
const OWN = ['tls', 'tls awaited', 'hardened']

/** The figures of a round, and their headings. */
const COLUMNS = {
  peakPerSecond: 'peak/s',
  peakP99Ms: 'peak p99, ms',
  peakCpuUs: 'peak CPU, µs',
  pacedP99Ms: 'paced p99, ms',
  pacedCpuUs: 'paced CPU, µs',
  lost: 'lost',
}
/** Those that have a median and a ratio. Losses are summed instead. */
const MEASURES = Object.keys(COLUMNS).filter((figure) => figure !== 'lost')

export const about =
  'three HTTP servers relay a webhook for each request, over a topic and over Redis'

/** It needs both cores for itself. */
export const onlyByName = true

export const options = {
  runs: { default: 7, about: 'how often each contender is measured, in turns' },
  ms: { default: 2_500, about: 'how long each load runs' },
  rate: { default: 400, about: 'webhooks per second of the paced load' },
  pending: { default: 48, about: 'pending requests at the peak' },
  'warm-up-calls': { default: 20_000, about: 'webhooks before the first round' },
  text: { default: false, about: 'passes the JSON on as text, without parsing it' },
  only: { default: '', about: 'measures only the contenders with this text in their name' },
}

export const figures = Object.fromEntries(
  OWN.flatMap((name) => [
    [`${name}: peakPerSecond`, 'higher'],
    [`${name}: peakCpuUs`, 'lower'],
    [`${name}: pacedCpuUs`, 'lower'],
  ]),
)

/** @type {(settings: Settings) => import('../runner/slices.js').Rig[]} */
export function rigs(settings) {
  return OWN.map((name) => ({
    name: `${name}: `,
    open: async (use) => {
      const relay = await openRelay(name, settings)
      const sliceOf = (load) => async (ms) => {
        const { perSecond, cpuUs } = await relay[load](ms)
        return { [`${name}: ${load}PerSecond`]: perSecond, [`${name}: ${load}CpuUs`]: cpuUs }
      }
      await use({ peak: sliceOf('peak'), paced: sliceOf('paced') }).finally(relay.close)
    },
  }))
}

/** @type {(settings: Settings, log: (line: string) => void) => Promise<object>} */
export async function run(settings, log) {
  const { runs, ms, rate, text, only } = settings
  const names = NAMES.filter((name) => name.includes(only))
  if (names.length === 0) throw new Error(`--only "${only}" matches none of ${NAMES.join(', ')}`)
  /** All keep running, so that each needs only one warm-up. @type {Record<string, Relay>} */
  const relays = {}
  const measure = async (name) => {
    relays[name] ??= await openRelay(name, settings)
    return measureRound(relays[name], ms)
  }
  try {
    const { reached, absent } = await alternate(names, { runs, measure, draw, log })
    return { name: 'relay', rate, text, ...summaryOf(reached), rounds: reached, absent }
  } finally {
    for (const relay of Object.values(relays)) relay.close()
  }
}

/** @type {(tls?: import('../../harness/certificates.js').Files) => Promise<Bus>} */
async function redisBus(tls) {
  const server = await startRedis({ tls })
  return { server, settings: { redis: { port: server.port, tls: tls && readPems(tls) } } }
}

/** Starts the processes of a contender, and warms them up. @type {(name: string, settings: Settings) => Promise<Relay>} */
async function openRelay(name, { rate, pending, text: isText, 'warm-up-calls': count }) {
  const { settings, server } = await BUSES[name]()
  const pool = new WorkerPool()
  const users = pool.start(USERS, STAYS_WARM)
  const instances = Array.from({ length: INSTANCES }, () => pool.start(INSTANCE, STAYS_WARM))
  const ports = instances.map((one, pid) => one.call('listen', { ...settings, pid, isText }))
  await users.call('connect', await Promise.all(ports))
  await users.call('saturate', { pending, count })
  // The users are no part of a deployment.
  const pids = instances.map(({ child }) => child.pid).concat(server?.pid ?? [])
  const measure = async (command, load) => {
    const startUs = cpuUsOf(pids)
    const outcome = await users.call(command, load)
    return { ...outcome, cpuUs: (cpuUsOf(pids) - startUs) / outcome.sent }
  }
  return {
    peak: (ms) => measure('saturate', { pending, ms }),
    paced: (ms) => measure('pace', { rate, ms }),
    close: () => {
      pool.terminate()
      server?.close()
    },
  }
}

/** @type {(relay: Relay, ms: number) => Promise<Round>} */
async function measureRound(relay, ms) {
  const paced = await relay.paced(ms)
  const peak = await relay.peak(ms)
  return {
    peakPerSecond: Math.round(peak.perSecond),
    peakP99Ms: Math.round(peak.p99Ms),
    peakCpuUs: Math.round(peak.cpuUs),
    pacedP99Ms: Number(paced.p99Ms.toFixed(1)),
    pacedCpuUs: Math.round(paced.cpuUs),
    lost: paced.lost + peak.lost,
  }
}

/** @type {(rounds: Record<string, Round[]>) => { contenders: object, ratios: object }} */
function summaryOf(rounds) {
  const present = Object.keys(rounds).filter((name) => rounds[name].length > 0)
  const valuesOf = (name, figure) => rounds[name].map((round) => round[figure])
  const byMeasure = (of) => Object.fromEntries(MEASURES.map((figure) => [figure, of(figure)]))
  const contenders = {}
  const ratios = {}
  for (const name of present) {
    const lost = valuesOf(name, 'lost').reduce((sum, count) => sum + count)
    contenders[name] = { ...byMeasure((figure) => median(valuesOf(name, figure))), lost }
    if (!OWN.includes(name)) continue
    for (const other of present.filter((one) => !OWN.includes(one))) {
      const ratioOf = (figure) => ratio(valuesOf(name, figure), valuesOf(other, figure))
      ratios[`${name} / ${other}`] = byMeasure(ratioOf)
    }
  }
  return { contenders, ratios }
}

/** @type {(round: Round) => string} */
function draw(round) {
  return Object.entries(round)
    .map((entry) => entry.join(' '))
    .join(', ')
}

/** @type {(result: { rate: number, contenders: object, ratios: object, absent: Record<string, string> }) => string[]} */
export function lines({ rate, contenders, ratios, absent }) {
  const rows = Object.entries({ ...contenders, ...ratios }).map(([name, row]) => [
    name,
    Object.values(row),
  ])
  return [
    ...table(Object.values(COLUMNS), { ...Object.fromEntries(rows), ...absent }, absent),
    '',
    `  The paced load has ${rate} webhooks a second. CPU time is that of the instances and Redis, for each webhook.`,
    '  Redis awaits each publish, so compare its latency with that of "tls awaited".',
  ]
}
