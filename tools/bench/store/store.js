/** A store of three members beside etcd and NATS: writes, reads, failover, memory and watchers. */
import { SERVERS, clientView, withServers } from './store-servers.js'
import { alternate, median, medians, ratio, table } from '../runner/contest.js'
import { fileURLToPath } from 'node:url'
import { setTimeout as sleep } from 'node:timers/promises'

const CLIENT = fileURLToPath(new URL('store-client.js', import.meta.url))
const CLIENTS = [1, 64, 1_000]
/** The cold rate is that of this many writes after the start. The next thousand are much faster. */
const COLD_WRITES = 1_000
/** Batches and lone calls take different paths. The lone ones come last, as they are measured first. */
const WARM_UP_CLIENTS = [64, 1]
const OPERATIONS = ['put', 'get']
const OWN = 'rx-cluster'
const SETTLE_MS = 1_500
const FILLED_KEYS = 100_000
const WATCHERS = 1_000

export const about =
  'a store of three members, sync on, beside etcd (the same) and NATS KV (which answers before it syncs)'

/** It needs both cores for itself. */
export const onlyByName = true

export const options = {
  runs: { default: 5, about: 'how often each store is measured, in turns' },
  seconds: { default: 3, about: 'how long each number of clients is measured' },
  kills: { default: 20, min: 0, about: 'how often the leader is killed; 0: only rates' },
  stalls: { default: 10, about: "how often the leader's disk stalls" },
  'sync-ms': { default: 2, about: 'what the slow disk adds to each sync' },
  tls: { default: false, about: 'mutual TLS on every connection, of etcd too; without NATS' },
  // V8 compiles by the number of calls, so a warm-up by time would leave a slower store colder.
  // One writer's rate levels off after 4,000 to 6,000 writes.
  'warm-up-calls': {
    default: 7_000,
    min: 0,
    about: 'writes, and as many reads, by 64 clients and then by one, before a store counts as warm',
  },
  only: { default: '', about: 'measures only the stores with this text in their name' },
}

export async function run(
  { runs, seconds, kills, stalls, only, tls, 'warm-up-calls': warmUpCalls, 'sync-ms': syncMs },
  log,
) {
  const names = Object.keys(SERVERS).filter(
    (name) => name.includes(only) && (!tls || name === OWN || name === 'etcd'),
  )
  const measure = (name) => measureStore(name, { seconds, syncMs, tls, warmUpCalls })
  const { reached, absent } = await alternate(names, { runs, measure, draw, log })
  const figuresOf = (name, key) => reached[name]?.map((figures) => figures[key]) ?? []
  const byClients = (name, operation, key) =>
    Object.fromEntries(
      CLIENTS.map((clients) => {
        const figure = median(figuresOf(name, `${operation} ${clients} ${key}`))
        return [
          clients,
          figure === null ? null : Number(figure.toFixed(key === 'perSecond' ? 0 : 2)),
        ]
      }),
    )
  const beside = (other, operation) =>
    Object.fromEntries(
      CLIENTS.map((clients) => {
        const key = `${operation} ${clients} perSecond`
        return [clients, ratio(figuresOf(OWN, key), figuresOf(other, key))]
      }),
    )
  const cold = medians(Object.fromEntries(names.map((name) => [name, figuresOf(name, 'cold')])))
  const stores = Object.fromEntries(
    names.map((name) => [
      name,
      {
        coldWritesPerSecond: cold[name],
        writesPerSecond: byClients(name, 'put', 'perSecond'),
        readsPerSecond: byClients(name, 'get', 'perSecond'),
        p50Ms: byClients(name, 'put', 'p50'),
        p99Ms: byClients(name, 'put', 'p99'),
      },
    ]),
  )
  const own = OWN.includes(only) && kills > 0 ? await measureFaults({ kills, stalls, tls }, log) : {}
  return {
    name: 'store',
    tls,
    ...stores[OWN],
    vsEtcd: beside('etcd', 'put'),
    vsEtcdCold: ratio(figuresOf(OWN, 'cold'), figuresOf('etcd', 'cold')),
    vsEtcdReads: beside('etcd', 'get'),
    vsNats: beside('nats.js', 'put'),
    ...own,
    stores,
    absent,
  }
}

const LOADS = OPERATIONS.flatMap((operation) =>
  CLIENTS.map((clients) => [`${operation}/s, ${clients} pending`, { operation, clients }]),
)

export const figures = Object.fromEntries(LOADS.map(([name]) => [name, 'higher']))

/** @type {(settings: any) => import('../runner/slices.js').Rig[]} */
export function rigs({ tls }) {
  const open = (use) =>
    withServers(SERVERS[OWN], { tls }, async ({ server, pool }) => {
      const client = pool.start(CLIENT)
      await client.call('connect', clientView(server))
      const loadOf = (name, load) => async (ms) => {
        const { perSecond } = await client.call('measure', { ...load, seconds: ms / 1_000, warmUpMs: ms / 2 })
        return { [name]: perSecond }
      }
      await use(Object.fromEntries(LOADS.map(([name, load]) => [name, loadOf(name, load)])))
    })
  return [{ name: '', open }]
}

/** @returns what one store reaches, by operation and number of clients */
async function measureStore(name, settings) {
  return withServers(SERVERS[name], settings, async ({ server, pool }) => {
    const client = pool.start(CLIENT)
    await client.call('connect', clientView(server))
    const cold = await client.call('repeat', { operation: 'put', clients: 1, calls: COLD_WRITES })
    for (const clients of WARM_UP_CLIENTS) {
      for (const operation of OPERATIONS) {
        await client.call('repeat', { operation, clients, calls: settings.warmUpCalls })
      }
    }
    const figures = { cold }
    for (const operation of OPERATIONS) {
      for (const clients of CLIENTS) {
        const { seconds } = settings
        const measured = await client.call('measure', { operation, clients, seconds })
        for (const [key, value] of Object.entries(measured)) {
          figures[`${operation} ${clients} ${key}`] = value
        }
      }
    }
    return figures
  })
}

/** Leaders that are killed and stopped, a large store, and many watchers. */
async function measureFaults({ kills, stalls, tls }, log) {
  return withServers(SERVERS[OWN], { isFaulty: true, tls }, async ({ server, pool }) => {
    const client = pool.start(CLIENT)
    await client.call('connect', clientView(server))
    await client.call('load', { clients: 16 })
    const failoverMs = []
    const gapAfter = async (waitMs, what) => {
      await sleep(waitMs)
      const gapMs = Math.round(await client.call('gap'))
      log(`  ${what}: ${gapMs} ms without a write`)
      return gapMs
    }
    for (let kill = 1; kill <= kills; kill++) {
      await sleep(SETTLE_MS)
      const leader = await server.leader()
      await client.call('gap')
      server.replicas.get(leader).child.kill('SIGKILL')
      failoverMs.push(await gapAfter(SETTLE_MS + 1_000, `leader ${leader} killed`))
      await server.start(leader)
    }
    await sleep(SETTLE_MS)
    const leader = await server.leader()
    const { child } = server.replicas.get(leader)
    await client.call('gap')
    child.kill('SIGSTOP')
    const stoppedMs = await gapAfter(5_000, `leader ${leader} stopped`)
    child.kill('SIGCONT')
    const stallsMs = []
    for (let stall = 1; stall <= stalls; stall++) {
      await sleep(2 * SETTLE_MS)
      const next = await server.leader()
      await client.call('gap')
      await server.replicas.get(next).call('stall')
      stallsMs.push(await gapAfter(5_000, `disk of leader ${next} stalled`))
      server.replicas.get(next).child.kill('SIGKILL')
      await server.start(next)
    }
    client.child.kill('SIGKILL')
    await sleep(SETTLE_MS)
    const replica = server.replicas.get(await server.leader())
    await replica.call('fill', { keys: FILLED_KEYS, bytes: 256 })
    const memoryMb = Math.round(await replica.call('memory'))
    await replica.call('watch', { watchers: WATCHERS })
    const changes = []
    for (let count = 0; count < 20; count++) {
      changes.push(await replica.call('change', { watchers: WATCHERS }))
    }
    const watchersMs = Number(median(changes).toFixed(2))
    return {
      failoverMs: { median: median(failoverMs) ?? null, worst: Math.max(0, ...failoverMs) },
      stalledMs: median(stallsMs),
      ...{ stoppedMs, stallsMs, memoryMb, watchersMs },
    }
  })
}

function draw(figures) {
  const warm = OPERATIONS.map((operation) => {
    const rates = CLIENTS.map((clients) => Math.round(figures[`${operation} ${clients} perSecond`]))
    return `${operation}/s ${rates.join(', ')}`
  })
  return [`cold put/s ${Math.round(figures.cold)}`, ...warm].join('; ')
}

export function lines({ stores, absent, vsEtcd, vsEtcdCold, vsEtcdReads, vsNats, ...own }) {
  const cells = (figures) => CLIENTS.map((clients) => figures[clients] ?? '-')
  const part = (title, key) => [
    `  ${title}, by the number of clients`,
    ...table(
      CLIENTS.map(String),
      Object.fromEntries(Object.entries(stores).map(([name, store]) => [name, cells(store[key])])),
      absent,
    ),
  ]
  const oneWriter = Object.entries(stores).map(([name, store]) => [
    name,
    [store.coldWritesPerSecond, store.writesPerSecond[1]],
  ])
  return [
    '  writes/s of one client',
    ...table(['cold', 'warm'], Object.fromEntries(oneWriter), absent),
    ...part('writes/s', 'writesPerSecond'),
    ...part('write p50, ms', 'p50Ms'),
    ...part('write p99, ms', 'p99Ms'),
    ...part('reads/s', 'readsPerSecond'),
    `  writes, × etcd: ${cells(vsEtcd).join(', ')}; × NATS: ${cells(vsNats).join(', ')}`,
    `  cold writes of one client, × etcd: ${vsEtcdCold ?? '-'}`,
    `  reads, × etcd: ${cells(vsEtcdReads).join(', ')}`,
    ...(own.failoverMs === undefined ? [] : ownLines(own)),
  ]
}

function ownLines({ failoverMs, stoppedMs, stalledMs, stallsMs, memoryMb, watchersMs }) {
  return [
    `  leader killed: ${failoverMs.median} ms without a write, at worst ${failoverMs.worst}`,
    `  leader stopped, ms: ${stoppedMs}`,
    `  its disk stalled: ${stalledMs} ms without a write, at worst ${Math.max(...stallsMs)}`,
    `  100,000 keys, MB: ${memoryMb}`,
    `  1,000 watchers, ms: ${watchersMs}`,
  ]
}
