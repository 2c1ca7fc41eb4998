// A replica of a store in a process of its own.
import { library, loadRaft, openSlowStorage, rxjs } from '../runner/adapters.js'
import { nowMs, serve } from '../runner/worker-pool.js'
import { GAUGES } from './gauges.js'

const { createNode } = library
const { filter, firstValueFrom, lastValueFrom, mergeMap, range } = rxjs
const { fileStorage, openStore } = await loadRaft()

let store
let disk
let stopWriting
/** When each watcher of `watch` has got the latest change. */
let watched = []

serve({
  ...GAUGES,

  open: async ({ pid, peers, members, folder, syncMs, tls }) => {
    const node = await createNode({ cluster: 'bench-store', peers, ...(tls && { tls }) }, pid)
    disk = syncMs === undefined ? undefined : await openSlowStorage(folder, syncMs)
    const storage = disk?.storage ?? fileStorage(folder)
    store = openStore(node, { group: 'bench', members, storage })
  },

  /** Waits until the group has a leader. @returns its pid */
  leader: async () => {
    const led = store.replica.status.pipe(filter((status) => status.leader !== undefined))
    return (await firstValueFrom(led)).leader
  },

  /** No sync ends any more. */
  stall: () => disk.stall(),

  fill: ({ keys, bytes }) => {
    const value = 'x'.repeat(bytes)
    return lastValueFrom(
      range(0, keys).pipe(mergeMap((key) => store.put(`f/${key}`, value), 1_000)),
    )
  },

  fillInBatches: ({ keys, bytes }) => {
    const value = 'x'.repeat(bytes)
    const write = (batch) => {
      const length = Math.min(100, keys - 100 * batch)
      return store.transact({
        then: Array.from({ length }, (_, at) => ({ put: `f/${100 * batch + at}`, value })),
      })
    }
    return lastValueFrom(range(0, Math.ceil(keys / 100)).pipe(mergeMap(write, 20)))
  },

  /** Overwrites the filled keys until `stopWriting`. */
  startWriting: ({ keys, bytes, writers }) => {
    const load = { writes: 0, longestMs: 0, isOn: true }
    const loops = Array.from({ length: writers }, async () => {
      while (load.isOn) {
        const startMs = nowMs()
        await firstValueFrom(store.put(`f/${(load.writes++ * 7_919) % keys}`, 'y'.repeat(bytes)))
        load.longestMs = Math.max(load.longestMs, nowMs() - startMs)
      }
    })
    stopWriting = () => {
      load.isOn = false
      return Promise.all(loops).then(() => load)
    }
  },

  stopWriting: () => stopWriting(),

  count: async () => (await firstValueFrom(store.list('f/'))).length,

  memory: () => {
    globalThis.gc?.()
    return process.memoryUsage().rss / 2 ** 20
  },

  /** Adds watchers of one key. */
  watch: async ({ watchers }) => {
    for (let count = 0; count < watchers; count++) {
      store.watch('watched').subscribe(() => watched.push(nowMs()))
    }
    // Reads are answered in their order: all watchers know where they begin.
    await firstValueFrom(store.get('watched'))
  },

  /** @returns the milliseconds from the first watcher that gets a change to the last one */
  change: async ({ watchers }) => {
    watched = []
    await firstValueFrom(store.put('watched', nowMs()))
    while (watched.length < watchers) await new Promise((resolve) => setTimeout(resolve, 5))
    return watched.at(-1) - watched[0]
  },
})
