/** One size of `growth`: a replica and a client in one process, with real files. Prints JSON. */
import { mkdtempSync, rmSync } from 'node:fs'
import { firstValueFrom as first } from 'rxjs'
import { pathToFileURL } from 'node:url'
import { setTimeout as sleep } from 'node:timers/promises'
import { tmpdir } from 'node:os'

/** @type {{ kind: keyof typeof KINDS, count: number, local: boolean, root: string }} */
const { kind, count, local, root } = JSON.parse(process.argv[2] ?? '')
/** @type {typeof import('../../../src/index.ts')} */
const { createNode } = await import(pathToFileURL(`${root}/dist/index.js`).href)
/** @type {typeof import('../../../src/raft.ts')} */
const { connectStore, fileStorage, openStore } = await import(
  pathToFileURL(`${root}/dist/raft.js`).href
)

const folder = mkdtempSync(`${tmpdir()}/growth-`)
process.on('exit', () => rmSync(folder, { recursive: true, maxRetries: 5 }))
const peers = [1, 2, 3].map((pid) => ({ pid, endpoint: `inproc://${pid}` }))
const nodes = await Promise.all([
  createNode({ peers }, 1),
  createNode({ peers }, 2),
  createNode({ peers }, 3),
])
/** @type {Record<string, number>} */
const figures = {}

const open = (node = nodes[0], group = 'g', members = [1]) =>
  openStore(node, { group, members, storage: fileStorage(`${folder}/${group}-${node.pid}`) })
const member = open()
const store = local ? member : connectStore(nodes[1], { group: 'g', members: [1] })

/** @typedef {(n: number) => Promise<unknown>} Step */

/** @type {(total: number, concurrency: number, step: Step) => Promise<unknown>} */
const repeat = (total, concurrency, step) => {
  let next = 0
  const lane = async () => {
    while (next < total) await step(next++)
  }
  return Promise.all(Array.from({ length: concurrency }, lane))
}

/** @type {(name: string, total: number, concurrency: number, step: Step, units?: number) => Promise<void>} */
const measure = async (name, total, concurrency, step, units = total) => {
  const before = process.cpuUsage()
  await repeat(total, concurrency, step)
  const { user, system } = process.cpuUsage(before)
  figures[`${name}, µs`] = Math.round((10 * (user + system)) / units) / 10
}

function memory() {
  globalThis.gc?.()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}

/** @param {number} n */
const put = (n) => first(store.put('other', n))
/** Scattered and unique. @param {number} n */
const keyOf = (n) => `k/${(Math.imul(n + 1, 0x9e3779b1) >>> 0).toString(16).padStart(8, '0')}`
/** @type {(value?: unknown) => void} */
let wake = () => {}
const woken = () => new Promise((resolve) => (wake = resolve))

const KINDS = {
  async keys() {
    const before = memory()
    /** @param {number} n */
    const batch = (n) =>
      Array.from({ length: 50 }, (_, at) => ({ put: keyOf(50 * n + at), value: `value ${n}` }))
    await measure('insert', count / 50, 8, (n) => first(store.transact({ then: batch(n) })), count)
    figures['memory per key, bytes'] = Math.round((memory() - before) / count)
    await measure('put', 20_000, 200, (n) => first(store.put(keyOf(n % count), n)))
    await measure('get', 20_000, 200, (n) => first(store.get(keyOf(n % count))))
    await measure('list, per key', 1, 1, () => first(store.list('k/')), count)
    await measure('snapshot, per key', 1, 1, () => first(member.replica.snapshot()), count)
    await member.close()
    await measure('restart, per key', 1, 1, () => first(open().get('other')), count)
  },
  async leases() {
    await measure(
      'grant',
      count,
      100,
      () => new Promise((next) => store.lease(9_000).subscribe(next)),
    )
    await measure('renewal', 1, 1, () => sleep(6_000), 2 * count)
  },
  async watchers() {
    let seen = 0
    await repeat(count, 100, (n) => {
      store
        .watch(n % 2 === 0 ? 'shared' : `own/${n}/`)
        .subscribe(() => ++seen % (count / 2) === 0 && wake())
      return first(store.get('other'))
    })
    memory()
    await measure('put of another key', 1_000, 1, put)
    await measure(
      'delivery',
      20,
      1,
      (n) => Promise.all([woken(), first(store.put('shared', n))]),
      10 * count,
    )
  },
  async waiters() {
    /** @type {import('rxjs').Subscription | undefined} */
    let holder
    const queue = () => {
      const own = store.lock('job', { ttlMs: 600_000 }).subscribe(() => wake((holder = own)))
    }
    await Promise.all([woken(), repeat(count, 100, (n) => (queue(), put(n)))])
    memory()
    await measure('handover', 200, 1, () => (holder?.unsubscribe(), queue(), woken()))
  },
  async groups() {
    await repeat(count, count, (n) =>
      Promise.all(nodes.map((node) => first(open(node, `g${n}`, [1, 2, 3]).put('a', 1)))),
    )
    await measure('idle second, per group', 5, 1, () => sleep(1_000), 5 * count)
  },
  async writes() {
    await first(store.get('other')) // waits for the election
    await repeat(count - 2_000, 10, put)
    await measure('put, the last 2,000', 2_000, 10, put)
  },
}

// `writes` measures the warm-up itself.
if (kind !== 'writes') await repeat(5_000, 10, put)
await KINDS[kind]()
figures['dead letters'] = nodes.reduce((sum, node) => sum + node.stats().dead, 0)
console.log(JSON.stringify(figures))
process.exit(0)
