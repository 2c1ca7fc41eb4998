// A client of a store: reads, writes, counts, locks and watches, and remembers what it has seen.
import { disconnect, serveCommands, settings } from '../../harness/child-commands.js'
import { defer, firstValueFrom, retry, takeUntil, tap, timeout, timer } from 'rxjs'
import { connectStore } from '../../../dist/raft.js'
import { createNode } from '../../../dist/index.js'
import { seededRandom } from '../../../dist/base/seeded-random.js'
import { setTimeout as sleep } from 'node:timers/promises'

const { config, pid, clusterSecret, members, seed, control } = settings
const WORKERS = 4
/** Between two operations of a worker. */
const PAUSE_MS = 30
/** Keys are used for so long: a history of some hundred operations is checked in little time. */
const KEY_SECONDS = 3
const KEYS = 3
const TIMEOUT_MS = 5_000
const LEASE_MS = 2_000

const node = await createNode(config, pid, { clusterSecret })
const store = connectStore(node, { group: 'store', members })
const random = seededRandom(seed)
/** A client that reads without a round asks any replica for what it has. */
const read = control === 'round' ? 'local' : 'linearizable'

const operations = []
const changes = []
const tokens = []
const counts = { certain: 0, unknown: 0 }
let values = 0
const end = { isOver: false }

/** Milliseconds on a clock that all processes of this machine share. */
const nowMs = () => Number(process.hrtime.bigint()) / 1e6
const within = (source) => firstValueFrom(source.pipe(timeout(TIMEOUT_MS)))
/** Writes, again where it is not known whether it has. */
const write = (key, value) => firstValueFrom(defer(() => store.put(key, value)).pipe(retry()))

/** Runs operations, each of which is remembered with its answer, if it has one. */
async function operate() {
  /** What this worker has read last. */
  let seen
  while (!end.isOver) {
    const key = `k/${Math.floor(nowMs() / 1_000 / KEY_SECONDS)}/${Math.floor(random() * KEYS)}`
    const kind = random()
    const value = `${pid}.${++values}`
    if (kind < 0.4) {
      await remember({ type: 'read', key }, store.get(key, { read }), (entry) => {
        seen = { key, entry }
        return entry?.value
      })
    } else if (kind < 0.8 || seen?.key !== key) {
      await remember({ type: 'write', key, value }, store.put(key, value), () => undefined)
    } else if (kind < 0.9) {
      await remember({ type: 'delete', key }, store.delete(key), () => undefined)
    } else {
      const { entry } = seen
      const ifRevision = entry?.revision ?? 0
      const input = { type: 'cas', key, from: entry?.value, to: value }
      await remember(input, store.cas(key, { ifRevision }, value), ({ isDone }) => isDone)
    }
    await sleep(random() * PAUSE_MS)
  }
}

async function remember(input, source, outputOf) {
  const operation = { client: `${pid}`, input, start: nowMs(), end: Infinity }
  operations.push(operation)
  try {
    operation.output = outputOf(await within(source))
    operation.end = nowMs()
  } catch {
    // It may take effect later.
  }
}

async function count() {
  while (!end.isOver) {
    try {
      const entry = await within(store.get('count'))
      const next = (entry?.value ?? 0) + 1
      const counted = store.cas('count', { ifRevision: entry?.revision ?? 0 }, next)
      counts.unknown++
      const { isDone } = await within(counted)
      counts.unknown--
      if (isDone) counts.certain++
    } catch {
      // Counted as unknown, if it was sent.
    }
    await sleep(PAUSE_MS)
  }
}

async function lock() {
  while (!end.isOver) {
    const held = store.lock('lock', { ttlMs: LEASE_MS }).pipe(
      tap(({ token }) => tokens.push({ token, atMs: nowMs() })),
      takeUntil(timer(500)),
    )
    await new Promise((resolve) => held.subscribe({ complete: resolve, error: resolve }))
  }
}

const watching = store.watch('k/').subscribe({
  next: ({ type, key, revision, value }) => changes.push([revision, type, key, value]),
  error: (error) => changes.push([NaN, `${error}`]),
})

let running
serveCommands(
  {
    run: () => {
      const workers = Array.from({ length: WORKERS }, operate)
      running = Promise.all([...workers, count(), lock()])
    },
    /** Ends the operations, and waits for them. */
    stop: async () => {
      end.isOver = true
      await running
    },
    /** @returns how long a write takes now */
    recover: async () => {
      const startMs = nowMs()
      await write('recovered', pid)
      return nowMs() - startMs
    },
    result: async () => {
      // The watcher has every change up to now once it has this one.
      const last = `k/last/${pid}`
      await write(last, 'last')
      while (!changes.some(([, , key]) => key === last) && !Number.isNaN(changes.at(-1)?.[0])) {
        await sleep(20)
      }
      watching.unsubscribe()
      const total = (await firstValueFrom(store.get('count')))?.value ?? 0
      return { operations, changes, tokens, counts, total }
    },
    report: () => ({ operations: operations.length, last: operations.at(-1) }),
    close: async () => {
      await store.close()
      await node.close()
      disconnect()
    },
  },
  {},
)
