/** `withLock` and `update` with async jobs, at two members of a store and at a client. */
import { setTimeout as sleep } from 'node:timers/promises'
import { lastValueFrom, takeUntil, timer } from 'rxjs'
import { createNode } from '../../../src/index.ts'
import { connectStore, fileStorage, openStore } from '../../../src/raft.ts'
import { asyncScenario } from './harness.ts'

const GROUP = { group: 'store', members: [1, 2] }

export const locksScenario = asyncScenario({
  peers: 3,
  names: ['lock', 'lock', 'giveUp', 'update', 'update'],
  async main({ local, output }) {
    const node = await createNode('cluster.json', local.pid)
    const store = GROUP.members.includes(node.pid)
      ? openStore(node, { ...GROUP, storage: fileStorage('data') })
      : connectStore(node, GROUP)
    const locked = (ms: number) =>
      store.withLock(
        'lock',
        async ({ token, signal }) => {
          const leave = () => output({ left: token })
          output({ entered: token })
          signal.addEventListener('abort', leave)
          await sleep(ms, 0, ms % 2 ? { signal } : {}).finally(leave)
        },
        { ttlMs: 2_000 },
      )
    return {
      close: () => node.close(),
      commands: {
        lock: async (ms) => await locked(ms),
        giveUp: (ms) =>
          lastValueFrom(locked(ms).pipe(takeUntil(timer(ms / 2))), { defaultValue: 0 }),
        update: async (ms) => {
          const { value } = await store.update('count', (count = 0) => sleep(ms / 10, Number(count) + 1))
          output({ counted: Number(value) })
        },
      },
    }
  },
  judge() {
    const holders = new Map<number, number>()
    const counts = new Set<number>()
    // A paused holder learns late that it has lost the lock, as the manual says.
    const paused = new Set<number>()
    let highest = 0
    return ({ type, pid, value }) => {
      if (type === 'paused') paused.add(pid)
      if (type === 'crashed' || type === 'paused')
        for (const [token, holder] of holders) if (holder === pid) holders.delete(token)
      if (value?.left) holders.delete(value.left)
      if (value?.counted && counts.size === counts.add(value.counted).size)
        return `two updates gave ${value.counted}`
      if (!value?.entered || paused.has(pid)) return undefined
      if (holders.size > 0) return `token ${value.entered} overlaps ${[...holders.keys()].join()}`
      if (value.entered <= highest) return `token ${value.entered} follows ${highest}`
      holders.set((highest = value.entered), pid)
      return undefined
    }
  },
})
