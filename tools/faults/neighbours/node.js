/** A process of `neighbours`: a replica of a store, and an application on the same node. */
import { concatMap, defer, firstValueFrom, interval, lastValueFrom, of, repeat } from 'rxjs'
import { map, takeUntil, timer, toArray } from 'rxjs'
import { BROADCAST, createNode } from '../../../dist/index.js'
import { fileStorage, openStore } from '../../../dist/raft.js'
import { serveCommands, settings } from '../../harness/child-commands.js'

const HANDLER_MS = 0.1
const LOCK_MS = 3_000
const FLOOD_TICK_MS = 10

const { pid, peers, folder } = settings
const node = await createNode({ cluster: 'neighbours', peers }, pid)
const members = peers.map((peer) => peer.pid)
const store = openStore(node, { group: 'neighbours', members, storage: fileStorage(folder) })
let lockKept = true

node.inbox.subscribe(() => {
  const endMs = performance.now() + HANDLER_MS
  while (performance.now() < endMs);
})

/**
 * @param {{ perSecond: number, bytes: number }} flood
 * @returns {import('rxjs').Subscription}
 */
function startFlood({ perSecond, bytes }) {
  const msg = new Uint8Array(bytes)
  return interval(FLOOD_TICK_MS).subscribe(() => {
    for (let left = (perSecond * FLOOD_TICK_MS) / 1_000; left > 0; left--) {
      node.outbox.next({ pid: BROADCAST, msg })
    }
  })
}

/** @returns {number} */
function libraryDead() {
  return [...(node.stats().channels?.values() ?? [])].reduce((sum, { dead }) => sum + dead, 0)
}

/** @param {{ seconds: number, flood?: { perSecond: number, bytes: number } }} details */
async function write({ seconds, flood }) {
  const deadBefore = libraryDead()
  let leaderKept = true
  const running = store.replica.status.subscribe(({ role }) => (leaderKept &&= role === 'leader'))
  if (flood !== undefined) running.add(startFlood(flood))
  const durations = await lastValueFrom(
    defer(() => of(performance.now())).pipe(
      concatMap((startMs) =>
        store.put('key', startMs).pipe(map(() => performance.now() - startMs)),
      ),
      repeat(),
      takeUntil(timer(seconds * 1_000)),
      toArray(),
    ),
  )
  running.unsubscribe()
  const medianMs = Math.round(durations.toSorted((a, b) => a - b)[durations.length >> 1])
  const { length: writes } = durations
  return { writes, medianMs, leaderKept, lockKept, libraryDead: libraryDead() - deadBefore }
}

serveCommands({
  leader: async () => {
    await firstValueFrom(store.put('key', 0))
    return store.replica.status.value.leader
  },
  lock: () =>
    new Promise((resolve) => {
      const lock = store.lock('lock', { ttlMs: LOCK_MS })
      lock.subscribe({ next: () => resolve(true), error: () => (lockKept = false) })
    }),
  pause: () => void node.pause(),
  write,
  report: () => store.replica.status.value,
})
