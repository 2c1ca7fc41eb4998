/** Streams and topics between processes, beside gRPC, NestJS, NATS and Redis; and how their cost grows. */
import { timed } from '../runner/slices.js'
import { absence, withNatsServer } from '../runner/contenders.js'
import { medians, ratio } from '../runner/contest.js'
import { WorkerPool, nowMs } from '../runner/worker-pool.js'
import { freePorts } from '../../harness/ports.js'
import { importLines, measureImport } from './import.js'

const ENDS = new URL('./ends-worker.js', import.meta.url)
const GROWTH = new URL('./growth-worker.js', import.meta.url)
/** A publisher is never slowed, so the benchmark waits for the listeners after this many. */
const UNHEARD_MAX = 50_000
const OURS = 'rx-cluster'
/** `share` is the part of `--values` that a case sends. */
const CASES = {
  stream: { others: ['grpc', 'nest'], share: 1 },
  large: { others: ['grpc'], share: 1 / 50, bytes: 64 * 1024 },
  topic: { others: ['nats.js'], share: 1, listeners: 1 },
  fanOut: { others: ['nats.js'], share: 1 / 4, listeners: 8 },
}

export const about = 'streams and topics, beside gRPC, NestJS, NATS and Redis'

export const options = {
  values: { default: 200_000, min: 1_000, about: 'values of one run' },
  rows: { default: 500_000, min: 10, about: 'rows of the import' },
  runs: { default: 3, about: 'runs of each contender, after a warm-up' },
  stall: { default: 60, about: 'seconds for which a subscriber stalls' },
}

/**
 * @param {{ values: number, rows: number, runs: number, stall: number }} settings
 * @param {(line: string) => void} log
 * @returns {Promise<Record<string, any>>}
 */
export async function run({ values, rows, runs, stall }, log) {
  const rates = {}
  await withNatsServer(async ({ natsUrl }) => {
    for (const [name, { others, share, ...rest }] of Object.entries(CASES)) {
      for (const reason of others.map(absence).filter(Boolean)) log(reason)
      const names = [OURS, ...others.filter((other) => absence(other) === undefined)]
      const setup = { natsUrl, count: Math.round(values * share), ...rest }
      rates[name] = await withPool((pool) => contest(pool, names, setup, runs))
      log(`${name}: ${JSON.stringify(rates[name])}`)
    }
  })
  const versus = (name, other) => ratio(rates[name][OURS], rates[name][other])
  return {
    name: 'streams',
    rates: Object.fromEntries(Object.entries(rates).map(([name, all]) => [name, medians(all)])),
    vsGrpc: versus('stream', 'grpc'),
    vsNest: versus('stream', 'nest'),
    largeVsGrpc: versus('large', 'grpc'),
    topicVsNats: versus('topic', 'nats.js'),
    fanOutVsNats: versus('fanOut', 'nats.js'),
    import: await measureImport({ rows, runs }, log),
    growth: await withPool((pool) => pool.start(GROWTH).call('measure', { values, runs })),
    stall: await withPool((pool) => measureStall(pool, stall, values)),
  }
}

export const figures = Object.fromEntries(Object.keys(CASES).map((name) => [name, 'higher']))

/** @type {(settings: any) => import('../runner/slices.js').Rig[]} */
export function rigs() {
  return Object.entries(CASES).map(([name, { bytes, listeners }]) => ({
    name,
    open: (use) =>
      withPool(async (pool) => {
        const { move } = await start(pool, OURS, { count: 100, bytes, listeners })
        const rate = timed(move)
        await use({ '': async (ms) => ({ [name]: await rate(ms) }) })
      }),
  }))
}

/** @type {(result: Record<string, any>) => string[]} */
export function lines({ rates, growth, stall, import: imported }) {
  const rate = ([name, value]) => `${name} ${value.toLocaleString('en-US')}/s`
  return [
    ...Object.entries(rates).map(
      ([name, all]) => `  ${name.padEnd(9)} ${Object.entries(all).map(rate).join(', ')}`,
    ),
    ...Object.entries(growth).map(
      ([name, { sizes, micros }]) =>
        `  ${name.padEnd(9)} ${micros.join(' and ')} µs of CPU among ${sizes.join(' and ')}`,
    ),
    `  stall     ${stall.seconds} s: the processes grow by ${stall.grownMiB.join(' and ')} MiB; another stream has ${stall.otherStream} of its rate`,
    ...importLines(imported),
  ]
}

/** @type {<T>(work: (pool: WorkerPool) => Promise<T>) => Promise<T>} */
function withPool(work) {
  const pool = new WorkerPool()
  return work(pool).finally(() => pool.terminate())
}

/**
 * Starts the sender and the receivers of one contender.
 *
 * @param {WorkerPool} pool
 * @param {string} name
 * @param {{ count: number, listeners?: number }} setup
 */
async function start(pool, name, setup) {
  const length = 1 + (setup.listeners ?? 1)
  const all = Array.from({ length }, () => pool.start(ENDS, { execArgv: ['--expose-gc'] }))
  const ports = await freePorts(length)
  await Promise.all(
    all.map((one, pid) => one.call('open', { name, pid, port: ports[pid], ...setup })),
  )
  await Promise.all(all.map((one) => one.call('connect', ports)))
  const [sender, ...receivers] = all
  const move = async (total) => {
    if (setup.listeners === undefined) await receivers[0].call('stream', total)
    else {
      for (let left = total; left > 0; left -= UNHEARD_MAX) {
        const count = Math.min(left, UNHEARD_MAX)
        await Promise.all([
          sender.call('publish', count),
          ...receivers.map((one) => one.call('hear', count)),
        ])
      }
    }
  }
  const measure = async () => {
    const startMs = nowMs()
    await move(setup.count)
    return (1_000 * setup.count) / (nowMs() - startMs)
  }
  await measure()
  return { all, measure, move }
}

/** @type {(pool: WorkerPool, names: string[], setup: any, runs: number) => Promise<object>} */
async function contest(pool, names, setup, runs) {
  const contenders = []
  for (const name of names)
    contenders.push({ name, rates: [], ...(await start(pool, name, setup)) })
  for (let round = 0; round < runs; round++) {
    for (const { rates, measure } of contenders) rates.push(await measure())
  }
  return Object.fromEntries(contenders.map(({ name, rates }) => [name, rates.map(Math.round)]))
}

/** @type {(pool: WorkerPool, seconds: number, count: number) => Promise<object>} */
async function measureStall(pool, seconds, count) {
  const { all, measure } = await start(pool, OURS, { count })
  const alone = await measure()
  const before = await pool.callAll('memory')
  await all[1].call('stall')
  await new Promise((resolve) => setTimeout(resolve, seconds * 1_000))
  const after = await pool.callAll('memory')
  const grownMiB = after.map((bytes, index) => ratio([bytes - before[index]], [2 ** 20]))
  return { seconds, grownMiB, otherStream: ratio([await measure()], [alone]) }
}
