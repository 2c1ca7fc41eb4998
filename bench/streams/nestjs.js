/** One Nest application and its client in two processes, over rx-cluster and over Nest's TCP. */
import { timed } from '../runner/slices.js'
import { alternate, median, ratio, table } from '../runner/contest.js'
import { WorkerPool, nowMs } from '../runner/worker-pool.js'
import { freePorts } from '../../harness/ports.js'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { nodeCertificates } from '../../harness/certificates.js'

const WORKER = new URL('./nestjs-worker.js', import.meta.url)
const NAMES = ['rx-cluster', 'nest']
/** `share` is the part of `--calls` that a case makes, and `values` the replies to each. */
const CASES = {
  '1 request': { pattern: 'echo', concurrency: 1, share: 1 / 5, values: 1 },
  '64 requests': { pattern: 'echo', concurrency: 64, share: 1, values: 1 },
  streams: { pattern: 'ticks', concurrency: 2, share: 1 / 200, values: 1_000 },
}

export const about = 'a NestJS application, beside the TCP transport of NestJS'

export const options = {
  calls: { default: 30_000, min: 200, about: 'concurrent requests of one run' },
  runs: { default: 5, about: 'runs of each transport, after a warm-up' },
  tls: { default: false, about: 'rx-cluster over mutual TLS; Nest stays on plain TCP' },
}

/** @type {(settings: { calls: number, runs: number, tls: boolean }, log: Function) => Promise<object>} */
export function run({ calls, runs, tls }, log) {
  return withEnds(NAMES, tls, async (ends) => {
    const cases = {}
    for (const [title, { share, ...rest }] of Object.entries(CASES)) {
      const measure = (name) =>
        measureOnce(ends[name], { count: Math.ceil(calls * share), ...rest })
      for (const name of NAMES) await measure(name)
      const draw = ({ rate }) => `${title} ${Math.round(rate)}/s`
      const { reached } = await alternate(NAMES, { runs, measure, draw, log })
      const both = (key) => NAMES.map((name) => reached[name].map((one) => one[key]))
      cases[title] = {
        rates: both('rate').map(median).map(Math.round),
        vsTcp: ratio(...both('rate')),
        cpuVsTcp: ratio(...both('cpu')),
      }
    }
    return { name: 'nestjs', cases }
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
  try {
    const tls = isTls ? await nodeCertificates(folder, 'default', [0, 1]) : undefined
    const ends = {}
    for (const name of names) {
      const ports = await freePorts(2)
      ends[name] = ports.map(() => pool.start(WORKER))
      await Promise.all(ends[name].map((end, pid) => end.call('open', { name, pid, ports, tls })))
    }
    return await use(ends)
  } finally {
    await pool.terminate()
    rmSync(folder, { recursive: true })
  }
}

/** @type {(result: Record<string, any>) => string[]} */
export function lines({ cases }) {
  const rows = Object.entries(cases).map(([title, one]) => [
    title,
    [...one.rates, one.vsTcp, one.cpuVsTcp],
  ])
  return table(['rx-cluster/s', 'TCP/s', 'rate ratio', 'CPU ratio'], Object.fromEntries(rows), {})
}

/** @type {(ends: any[], load: any) => Promise<{ rate: number, cpu: number }>} */
async function measureOnce([server, client], load) {
  const cpu = async () => (await server.call('cpu')) + (await client.call('cpu'))
  const [before, startMs] = [await cpu(), nowMs()]
  const values = await client.call('load', load)
  if (values !== load.count * load.values) throw new Error(`only ${values} values arrived`)
  return { rate: (1_000 * values) / (nowMs() - startMs), cpu: (await cpu()) - before }
}
