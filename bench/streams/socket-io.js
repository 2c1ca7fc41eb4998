/** Two Socket.IO servers and a client of the second, over rx-cluster and over Redis. */
import { nodeCertificates } from '../../harness/certificates.js'
import { freePorts } from '../../harness/ports.js'
import { startRedis } from '../../harness/redis.js'
import { tempFolder } from '../../harness/temp-folder.js'
import { absence } from '../runner/contenders.js'
import { alternate, medians, ratio, table } from '../runner/contest.js'
import { WorkerPool, nowMs } from '../runner/worker-pool.js'

const WORKER = new URL('./socket-io-worker.js', import.meta.url)
const NAMES = ['rx-cluster', 'redis adapter']
/** `share` is the part of `--broadcasts` that a case makes. */
const CASES = {
  broadcasts: {
    share: 1,
    load: ({ sender, client }, count) => Promise.all([sender.call('broadcast', count), client.call('hear', count)]),
  },
  fetchSockets: { share: 1 / 10, load: ({ sender }, count) => sender.call('fetch', count) },
}

export const about = 'the adapter for Socket.IO, beside its Redis adapter'

export const options = {
  broadcasts: { default: 20_000, min: 10, about: 'broadcasts of one run' },
  runs: { default: 5, about: 'runs of each adapter, after a warm-up' },
  tls: { default: false, about: 'rx-cluster over mutual TLS; Redis stays unencrypted' },
}

/** @type {(settings: { broadcasts: number, runs: number, tls: boolean }, log: Function) => Promise<object>} */
export async function run({ broadcasts, runs, tls }, log) {
  const pool = new WorkerPool()
  const redis = absence('redis adapter') === undefined ? await startRedis() : undefined
  try {
    const certificates = tls ? await nodeCertificates(tempFolder(), 'default', [0, 1]) : undefined
    const ends = { 'rx-cluster': await open(pool, { ports: await freePorts(2), tls: certificates }) }
    if (redis !== undefined) ends['redis adapter'] = await open(pool, { redisPort: redis.port })
    const result = { name: 'socket-io', cases: {}, absent: {} }
    for (const [title, { share, load }] of Object.entries(CASES)) {
      const count = Math.ceil(broadcasts * share)
      const measure = async (name) => {
        const startMs = nowMs()
        await load(ends[name], count)
        return (1_000 * count) / (nowMs() - startMs)
      }
      for (const name of Object.keys(ends)) await measure(name)
      const draw = (rate) => `${title} ${Math.round(rate)}/s`
      const { reached, absent } = await alternate(NAMES, { runs, measure, draw, log })
      result.cases[title] = { rates: medians(reached), vsRedis: ratio(...NAMES.map((name) => reached[name])) }
      result.absent = absent
    }
    return result
  } finally {
    pool.terminate()
    redis?.close()
  }
}

/** @type {(pool: WorkerPool, settings: object) => Promise<{ sender: any, client: any }>} */
async function open(pool, settings) {
  const [sender, receiver, client] = [0, 1, 2].map(() => pool.start(WORKER))
  const ports = await Promise.all([sender, receiver].map((end, pid) => end.call('listen', { ...settings, pid })))
  await client.call('connect', ports[1])
  await sender.call('findClient')
  return { sender, client }
}

/** @type {(result: Record<string, any>) => string[]} */
export function lines({ cases, absent }) {
  const rows = Object.entries(cases).map(([title, { rates, vsRedis }]) => [
    title,
    [...NAMES.map((name) => rates[name]), vsRedis].map((cell) => cell ?? '-'),
  ])
  return [
    ...table(['rx-cluster/s', 'Redis/s', 'rate ratio'], Object.fromEntries(rows), {}),
    ...Object.values(absent).map((reason) => `  Redis is absent, ${reason}`),
  ]
}
