// A replica of a store that reports its memory.
import { randomUUID } from 'node:crypto'
import { library, loadRaft, rxjs } from '../runner/adapters.js'
import { serve } from '../runner/worker-pool.js'
import { GAUGES } from './gauges.js'

const { firstValueFrom, lastValueFrom, mergeMap, range } = rxjs
const { fileStorage, openStore } = await loadRaft()

const KEY_BYTES = 20
/** Entries are written in transactions of up to 100, and of about this size at most. */
const BATCH_BYTES = 100_000

let node
let store
let others
let hasWarned = false
let loads = 0
process.removeAllListeners('warning')
process.on('warning', ({ message }) => (hasWarned ||= message.includes('max-old-space-size')))

serve({
  /** @param {{ pid: number, peers: object[], folder: string, maxStoreBytes: number }} setup */
  open: async ({ pid, peers, folder, maxStoreBytes }) => {
    node = await library.createNode({ cluster: 'bench-store', peers }, pid)
    others = node.peers.value
    const storage = fileStorage(folder)
    store = openStore(node, { group: 'bench', members: [1, 2, 3], storage, maxStoreBytes })
    store.replica.restored.subscribe({ next: () => loads++, error: () => undefined })
  },

  /** @type {(step: { keys: number, bytes: number }) => Promise<boolean>} whether all keys fit */
  fill: async ({ keys, bytes }) => {
    // MessagePack adds up to 3 bytes to a text.
    const value = 'x'.repeat(bytes - KEY_BYTES - 3)
    const put = () => ({ put: randomUUID().slice(0, KEY_BYTES), value })
    const length = Math.min(100, Math.ceil(BATCH_BYTES / bytes))
    const write = () => store.transact({ then: Array.from({ length }, put) })
    try {
      await lastValueFrom(range(0, Math.ceil(keys / length)).pipe(mergeMap(write, 10)))
      return true
    } catch (error) {
      if (error.code !== 'STORE_FULL') throw error
      return false
    }
  },

  compact: () => firstValueFrom(store.replica.disk.compact()),

  disconnect: () => node.peers.next(new Map()),

  connect: () => node.peers.next(others),

  lead: () => firstValueFrom(store.replica.transfer(node.pid)),

  /** Waits until this replica has all writes. */
  report: async () => {
    await firstValueFrom(store.get('any'))
    const { bytes, heapShare } = store.replica.report().store
    const peakBytes = process.resourceUsage().maxRSS * 1_024
    // Collecting garbage lowers the peak, so only one replica does it.
    const heapBytes = node.pid === 1 ? GAUGES.heapBytes() : undefined
    return { bytes, heapShare, hasWarned, loads, peakBytes, heapBytes }
  },
})
