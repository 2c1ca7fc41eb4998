// The clients of a store, in one process: each has one operation in flight.
import { median } from '../runner/contest.js'
import { nowMs, serve } from '../runner/worker-pool.js'
import { setTimeout as sleep } from 'node:timers/promises'

const KEYS = 10_000
const VALUE = 'v'.repeat(256)
const WARM_UP_MS = 1_000

/** By kind: connects, and returns `put` and `get` with promises. */
const CONNECT = {
  'rx-cluster': async ({ peers, members, pid, tls }) => {
    const { library, loadRaft, rxjs } = await import('../runner/adapters.js')
    const { connectStore } = await loadRaft()
    const node = await library.createNode(
      { cluster: 'bench-store', peers, ...(tls && { tls }) },
      pid,
    )
    await rxjs.firstValueFrom(node.ready())
    const store = connectStore(node, { group: 'bench', members })
    return {
      put: (key, value) => rxjs.firstValueFrom(store.put(key, value)),
      get: (key) => rxjs.firstValueFrom(store.get(key)),
    }
  },
  etcd: async ({ urls, tls }) => (await import('./etcd-client.js')).openEtcd(urls, tls),
  nats: async ({ urls }) => {
    const { connect } = await import('@nats-io/transport-node')
    const { Kvm } = await import('@nats-io/kv')
    const connection = await connect({ servers: urls })
    let bucket
    while (bucket === undefined) {
      // The servers need a moment for their first election.
      bucket = await new Kvm(connection).create('bench', { replicas: 3 }).catch(() => undefined)
    }
    return { put: (key, value) => bucket.put(key, value), get: (key) => bucket.get(key) }
  },
}

let client
let writing
/** When the latest write was answered, and the longest time between two. */
let answeredMs = 0
let longestGapMs = 0
/** The calls of `repeat` so far. They show progress, because a slow store needs minutes for them. */
let repeated = 0

/** @type {(operation: 'put' | 'get', number: number) => Promise<unknown>} */
function call(operation, number) {
  const key = `k${number % KEYS}`
  return operation === 'put' ? client.put(key, VALUE) : client.get(key)
}

const commands = {
  connect: async (server) => {
    client = await CONNECT[server.kind](server)
    await client.put('k0', VALUE)
  },

  /** Makes a fixed number of calls. @returns calls per second */
  repeat: async ({ operation, clients, calls }) => {
    const startMs = performance.now()
    const run = async (at) => {
      for (let number = at; number < calls; number += clients) {
        await call(operation, number)
        repeated++
      }
    }
    await Promise.all(Array.from({ length: clients }, (_, at) => run(at)))
    return (calls * 1_000) / (performance.now() - startMs)
  },

  /** @returns operations per second, and how long one takes */
  measure: async ({ operation, clients, seconds, warmUpMs = WARM_UP_MS }) => {
    const times = []
    let isMeasured = false
    const end = { isOver: false }
    const run = async (at) => {
      for (let key = at; !end.isOver; key += clients) {
        const startMs = performance.now()
        await call(operation, key)
        if (isMeasured && !end.isOver) times.push(performance.now() - startMs)
      }
    }
    const running = Promise.all(Array.from({ length: clients }, (_, at) => run(at)))
    await sleep(warmUpMs)
    isMeasured = true
    const startMs = performance.now()
    await sleep(seconds * 1_000)
    end.isOver = true
    const perSecond = (times.length * 1_000) / (performance.now() - startMs)
    await running
    times.sort((a, b) => a - b)
    return { perSecond, p50: median(times) ?? 0, p99: times[Math.floor(times.length * 0.99)] ?? 0 }
  },

  /** Writes all the time from now on. */
  load: ({ clients }) => {
    answeredMs = nowMs()
    writing = Array.from({ length: clients }, async (_, at) => {
      for (;;) {
        await client.put(`l${at}`, VALUE)
        const now = nowMs()
        longestGapMs = Math.max(longestGapMs, now - answeredMs)
        answeredMs = now
      }
    })
    return writing.length
  },

  /** @returns the longest time without a write since the last call */
  gap: () => {
    const gapMs = Math.max(longestGapMs, nowMs() - answeredMs)
    longestGapMs = 0
    return gapMs
  },
}

serve(commands, () => repeated)
