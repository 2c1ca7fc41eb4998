/** One Nest application and its client in two processes, over rx-cluster and over Nest's own transports. */
import { timed } from '../runner/slices.js'
import { absence } from '../runner/contenders.js'
import { alternate, median, ratio, table } from '../runner/contest.js'
import { WorkerPool, nowMs } from '../runner/worker-pool.js'
import { startNats } from '../../harness/nats.js'
import { startRedis } from '../../harness/redis.js'
import { freePorts } from '../../harness/ports.js'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { nodeCertificates } from '../../harness/certificates.js'

const WORKER = new URL('./nestjs-worker.js', import.meta.url)
/** The contenders, with the titles of their columns. */
const TITLES = { 'rx-cluster': 'by name', 'by pattern': 'by pattern', nest: 'TCP', 'nest redis': 'Redis', 'nest nats': 'NATS' }
const NAMES = Object.keys(TITLES)
// The server must not disconnect a subscriber that lags behind as a slow consumer.
const BROKERS = { 'nest redis': startRedis, 'nest nats': () => startNats('max_pending: 1GB\n') }
/** `share` is the part of `--calls` that a case makes, and `values` the replies to each. */
const CASES = {
  '1 request': { method: 'send', pattern: 'echo', concurrency: 1, share: 1 / 5, values: 1 },
  '64 requests': { method: 'send', pattern: 'echo', concurrency: 64, share: 1, values: 1 },
  streams: { method: 'send', pattern: 'ticks', concurrency: 2, share: 1 / 200, values: 1_000 },
  '64 events': { method: 'emit', pattern: 'note', concurrency: 64, share: 1, values: 1 },
}

export const about = 'a NestJS application, beside the TCP, Redis and NATS transports of NestJS'

export const options = {
  calls: { default: 30_000, min: 200, about: 'concurrent requests, or events, of one run' },
  runs: { default: 5, about: 'runs of each transport, after a warm-up' },
  tls: { default: false, about: 'rx-cluster over mutual TLS; the others stay unencrypted' },
}

/** @type {(settings: { calls: number, runs: number, tls: boolean }, log: Function) => Promise<object>} */
export function run({ calls, runs, tls }, log) {
  const present = NAMES.filter((name) => absence(name) === undefined)
  return withEnds(present, tls, async (ends) => {
    const cases = {}
    for (const [title, { share, ...rest }] of Object.entries(CASES)) {
      const measure = (name) =>
        measureOnce(ends[name], { count: Math.ceil(calls * share), ...rest })
      for (const name of present) await measure(name)
      const draw = ({ rate }) => `${title} ${Math.round(rate)}/s`
      const { reached } = await alternate(present, { runs, measure, draw, log })
      const all = (name, key) => reached[name]?.map((one) => one[key]) ?? []
      const versus = (name, key) => ratio(all('rx-cluster', key), all(name, key))
      cases[title] = {
        rates: Object.fromEntries(present.map((name) => [name, Math.round(median(all(name, 'rate')))])),
        vsTcp: versus('nest', 'rate'),
        vsRedis: versus('nest redis', 'rate'),
        vsNats: versus('nest nats', 'rate'),
        cpuVsTcp: versus('nest', 'cpu'),
        cpuByPattern: ratio(all('by pattern', 'cpu'), all('rx-cluster', 'cpu')),
      }
    }
    const absent = NAMES.filter((name) => !present.includes(name)).map((name) => [name, absence(name)])
    return { name: 'nestjs', cases, absent: Object.fromEntries(absent) }
  })
}

export const figures = Object.fromEntries(Object.keys(CASES).map((title) => [title, 'higher']))

/** @type {(settings: any) => import('../runner/slices.js').Rig[]} */
export function rigs({ tls }) {
  const loadsOf = (ends) =>
    Object.entries(CASES).map(([title, load]) => {
      const rate = timed((count) => measureOnce(ends, { count, ...load }), 4)
      return [title, async (ms) => ({ [title]: load.values * (await rate(ms)) })]
    })
  const open = (use) => withEnds(['rx-cluster'], tls, (ends) => use(Object.fromEntries(loadsOf(ends['rx-cluster']))))
  return [{ name: '', open }]
}

/** @type {<T>(names: string[], isTls: boolean, use: (ends: any) => Promise<T>) => Promise<T>} */
async function withEnds(names, isTls, use) {
  const pool = new WorkerPool()
  const folder = mkdtempSync(join(tmpdir(), 'rx-cluster-bench-'))
  const brokers = []
  try {
    const tls = isTls ? await nodeCertificates(folder, 'default', [0, 1]) : undefined
    const ends = {}
    for (const name of names) {
      const ports = await freePorts(2)
      const broker = await BROKERS[name]?.()
      brokers.push(broker)
      ends[name] = ports.map(() => pool.start(WORKER))
      await Promise.all(ends[name].map((end, pid) => end.call('open', { name, pid, ports, tls, broker })))
    }
    return await use(ends)
  } finally {
    await pool.terminate()
    for (const broker of brokers) broker?.close()
    rmSync(folder, { recursive: true })
  }
}

/** @type {(result: Record<string, any>) => string[]} */
export function lines({ cases, absent }) {
  const rowsOf = (cellsOf) =>
    Object.fromEntries(Object.entries(cases).map(([title, one]) => [title, cellsOf(one).map((cell) => cell ?? '-')]))
  const rates = rowsOf((one) => NAMES.map((name) => one.rates[name]))
  const ratios = rowsOf((one) => [one.vsTcp, one.vsRedis, one.vsNats, one.cpuVsTcp, one.cpuByPattern])
  return [
    ...table(NAMES.map((name) => `${TITLES[name]}/s`), rates, {}),
    '',
    ...table(['rate / TCP', 'rate / Redis', 'rate / NATS', 'CPU / TCP', 'pattern CPU'], ratios, {}),
    '  The ratios are those of a client by name. The last is the CPU time by pattern / by name.',
    ...Object.entries(absent).map(([name, reason]) => `  ${TITLES[name]} is absent, ${reason}`),
  ]
}

/** @type {(ends: any[], load: any) => Promise<{ rate: number, cpu: number }>} */
async function measureOnce([server, client], load) {
  const cpu = async () => (await server.call('cpu')) + (await client.call('cpu'))
  const [before, startMs] = [await cpu(), nowMs()]
  const replies = await client.call('load', load)
  // An event counts once its handler has run, because `emit` to a broker waits for no handler.
  const values = load.method === 'emit' ? await server.call('handle', load.count) : replies
  if (values !== load.count * load.values) throw new Error(`only ${values} values arrived`)
  return { rate: (1_000 * values) / (nowMs() - startMs), cpu: (await cpu()) - before }
}
