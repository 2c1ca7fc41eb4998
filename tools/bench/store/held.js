/** What a store spends on locks that are held, and on the markers of `updateOnce`. */
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { SERVERS, clientView, withServers } from './store-servers.js'

const CLIENT = fileURLToPath(new URL('held-client.js', import.meta.url))
/** The default of jobs. */
const TTL_MS = 5_000

/** @typedef {{ locks: number, markers: number, seconds: number }} Settings */
/** @typedef {Record<'lockPercent' | 'lockBytes' | 'markerBytes', number[]>} Costs by process */

export const about = 'the CPU time and heap of held locks, and the heap of markers of updateOnce'

export const options = {
  locks: { default: 10_000, about: `locks that one client holds, with a ttlMs of ${TTL_MS}` },
  markers: { default: 50_000, about: 'markers that are measured, after as many as a warm-up' },
  seconds: { default: 20, about: 'how long CPU time is measured, after as long a warm-up' },
}

/** @type {(settings: Settings) => Promise<object>} */
export async function run({ locks, markers, seconds }) {
  const ofLocks = await withClient(async (client, pool) => {
    const lock = () => client.call('lock', { count: locks, ttlMs: TTL_MS })
    const lockBytes = await growthOf(pool, 'heapBytes', lock, locks)
    const wait = () => sleep(seconds * 1_000)
    await wait()
    return { lockBytes, lockPercent: await growthOf(pool, 'cpuMs', wait, seconds * 10) }
  })
  const markerBytes = await withClient(async (client, pool) => {
    const mark = () => client.call('mark', { count: markers })
    // Fills the history of changes, which would otherwise count too.
    await mark()
    return growthOf(pool, 'heapBytes', mark, markers)
  })
  return { name: 'held', locks, markers, seconds, ...ofLocks, markerBytes }
}

/** @type {(result: Settings & Costs) => string[]} */
export function lines({ locks, lockPercent, lockBytes, markerBytes }) {
  /** @type {(values: number[]) => string} */
  const textOf = (values) => `members ${values.slice(0, -1).join(', ')}; client ${values.at(-1)}`
  return [
    `  % of a core for ${locks} locks: ${textOf(lockPercent)}`,
    `  bytes of heap per lock: ${textOf(lockBytes)}`,
    `  bytes of heap per marker: ${textOf(markerBytes)}`,
  ]
}

/** @type {<T>(use: (client: any, pool: any) => Promise<T>) => Promise<T>} */
function withClient(use) {
  return withServers(SERVERS['rx-cluster'], {}, async ({ server, pool }) => {
    const client = pool.start(CLIENT, { execArgv: ['--expose-gc'] })
    await client.call('connect', clientView(server))
    return use(client, pool)
  })
}

/**
 * Returns by how much a gauge of each process grows during `work`, divided by `units`.
 *
 * @type {(pool: any, gauge: string, work: () => Promise<unknown>, units: number) => Promise<number[]>}
 */
async function growthOf(pool, gauge, work, units) {
  const before = await pool.callAll(gauge)
  await work()
  const after = await pool.callAll(gauge)
  return after.map((value, at) => Math.round((value - before[at]) / units))
}
