/** A client of a store that holds locks and leaves markers. A lost lock ends its process. */
import { randomUUID } from 'node:crypto'
import { library, loadRaft, rxjs } from '../runner/adapters.js'
import { serve } from '../runner/worker-pool.js'
import { GAUGES } from './gauges.js'

const { connectStore, updateOnce } = await loadRaft()
/** Enough to fill the transactions of `updateOnce`, and too few to delay a renewal. */
const PENDING_CALLS = 100

/** @type {import('rx-cluster/raft').Store} */
let store
let started = 0

/** @type {(count: number, call: () => import('rxjs').ObservableInput<unknown>) => Promise<void>} */
async function repeat(count, call) {
  const counted = () => {
    started++
    return call()
  }
  await rxjs.lastValueFrom(rxjs.range(count).pipe(rxjs.mergeMap(counted, PENDING_CALLS)))
}

/** @type {Record<string, (details: any) => unknown>} */
const commands = {
  ...GAUGES,
  connect: async ({ peers, members, pid }) => {
    const node = await library.createNode({ cluster: 'bench-store', peers }, pid)
    store = connectStore(node, { group: 'bench', members })
    await rxjs.firstValueFrom(store.put('stock', 0))
  },
  lock: ({ count, ttlMs }) =>
    repeat(count, () => {
      return new Promise((resolve) => store.lock(`lock/${started}`, { ttlMs }).subscribe(resolve))
    }),
  mark: ({ count }) =>
    repeat(count, () => {
      return updateOnce(store, { key: 'stock', requestId: randomUUID() }, (stock) => stock + 1)
    }),
}

serve(commands, () => started)
