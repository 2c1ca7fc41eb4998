/** How large a store gets in a given heap, when it warns, and how much memory its processes take. */
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../../harness/ports.js'
import { withServers } from './store-servers.js'

const REPLICA = fileURLToPath(new URL('memory-replica.js', import.meta.url))
const MIB = 1_048_576
/** Each step adds about this share of the heap or of the store's limit, whichever is less. */
const STEP_SHARE = 0.03
/** Roughly the heap of a key. It only sets the size of a step. */
const KEY_HEAP_BYTES = 200
/** Longer values lie outside the heap. */
const HEAP_VALUE_BYTES_MAX = 2_048

/** @typedef {{ heap: number, bytes: number, limit: number, loading: boolean }} Settings */
/** @typedef {Record<string, any>} Report the figures of one replica */

export const about = 'fills a store until it is full or a replica runs out of heap'

export const options = {
  heap: { default: 128, about: 'the --max-old-space-size of each replica, in MiB' },
  bytes: { default: 1_000, about: 'the size of an entry, with its key of 20 bytes' },
  limit: { default: 256, about: 'maxStoreBytes, in MiB' },
  loading: {
    default: false,
    about: "a follower misses each step, and loads the leader's snapshot",
  },
}

/** @type {(settings: Settings) => Promise<object>} */
export function run(settings) {
  return withServers(startReplicas, settings, async ({ server: { replicas } }) => {
    /** @type {Report[][]} */
    const steps = []
    let end = 'STORE_FULL'
    try {
      for await (const reports of grow(replicas, settings)) steps.push(reports)
    } catch (error) {
      if (!replicas.some(({ child }) => child.signalCode === 'SIGABRT')) throw error
      end = 'out of heap'
    }
    return { name: 'store-memory', ...settings, end, ...figuresOf(steps, settings) }
  })
}

/** @type {(result: Record<string, any>) => string[]} */
export function lines({ end, sizeMib, warnedMib, heapShare, entryHeapBytes, peakMib, loads }) {
  return [
    `  ${end} at ${sizeMib} MiB, with a heap ratio of ${heapShare}`,
    warnedMib === null ? '  no warning' : `  warning by ${warnedMib} MiB`,
    `  bytes of heap per entry: ${entryHeapBytes}`,
    `  peak memory of a replica: ${peakMib} MiB`,
    `  snapshots loaded: ${loads}`,
  ]
}

/** @type {(folder: string, pool: any, settings: Settings) => Promise<any>} */
async function startReplicas(folder, pool, { heap, limit }) {
  const ports = await freePorts(3)
  const peers = ports.map((port, at) => ({ pid: at + 1, endpoint: `tcp://127.0.0.1:${port}` }))
  const execArgv = ['--expose-gc', `--max-old-space-size=${heap}`]
  const replicas = peers.map(() => pool.start(REPLICA, { execArgv }))
  const opened = peers.map(({ pid }, at) => {
    const setup = { pid, peers, folder: join(folder, `${pid}`), maxStoreBytes: limit * MIB }
    return replicas[at].call('open', setup)
  })
  await Promise.all(opened)
  return { replicas, stop: () => undefined }
}

/**
 * Yields the reports of all replicas after each step, until the store is full.
 *
 * @type {(replicas: any[], settings: Settings) => AsyncGenerator<Report[]>}
 */
async function* grow(replicas, { heap, bytes, limit, loading }) {
  const [first, second, third] = replicas
  const heapBytes = KEY_HEAP_BYTES + (bytes > HEAP_VALUE_BYTES_MAX ? 0 : bytes)
  const keys = STEP_SHARE * MIB * Math.min(heap / heapBytes, limit / bytes)
  const ended = Promise.race(replicas.map(({ ended }) => ended)).then(() => {
    throw new Error('a replica has ended')
  })
  /** @type {(replica: any, command: string, value?: object) => Promise<any>} */
  const call = (replica, command, value) => Promise.race([ended, replica.call(command, value)])
  await call(first, 'report')
  for (let hasRoom = true; hasRoom;) {
    if (loading) {
      await call(first, 'lead')
      await call(third, 'disconnect')
    }
    hasRoom = await call(first, 'fill', { keys, bytes })
    if (loading) {
      await Promise.all([call(first, 'compact'), call(second, 'compact')])
      await call(third, 'connect')
    }
    yield Promise.all(replicas.map((replica) => call(replica, 'report')))
  }
}

/** @type {(steps: Report[][], settings: Settings) => object} */
function figuresOf(steps, settings) {
  const [[first], last] = [steps[0], steps.at(-1)]
  const keys = (last[0].bytes - first.bytes) / settings.bytes
  const warned = steps.find((reports) => reports.every(({ hasWarned }) => hasWarned))
  /** @type {(bytes: number) => number} */
  const mibOf = (bytes) => Math.round(bytes / MIB)
  return {
    sizeMib: mibOf(last[0].bytes),
    warnedMib: warned === undefined ? null : mibOf(warned[0].bytes),
    heapShare: Number(last[0].heapShare.toFixed(2)),
    entryHeapBytes: Math.round((last[0].heapBytes - first.heapBytes) / keys),
    peakMib: mibOf(Math.max(...last.map(({ peakBytes }) => peakBytes))),
    loads: last[2].loads,
  }
}
