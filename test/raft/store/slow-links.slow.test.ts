/** A store on slow links and disks. More: `npm run -s bench -- explore --scenario slow-store`. */
// @module-tag simulation
import { NEVER, concatMap, from, interval, last, mergeMap } from 'rxjs'
import { expect, it } from 'vitest'
import { health } from '../../../src/index.ts'
import { explore } from '../../../src/testing.ts'
import { FAST, slowStore } from '../../scenarios/slow-store-scenario.ts'
import { type SimulatedGroup, withGroup } from './simulated-group.ts'

const range = (length: number) => Array.from({ length }, (_, at) => at)
const replicaOf = ({ world }: SimulatedGroup, pid: number) =>
  world.as(pid, (node) => health(node).replicas![0]!)

it.each([{ bytesPerSecond: 50_000 }, { delayMs: 300 }, { syncMs: 1_500 }])(
  'elects, commits and catches up in time with %j',
  async (speed) => {
    const scenario = slowStore({ ...FAST, ...speed })
    const { failure } = await explore({ scenario, seeds: 1, progress: false, shrink: false, throwOnFailure: false })
    expect(failure?.toString()).toBeUndefined()
  },
)

it.each([
  ['does not overrate a narrow link when receipts come together', 300],
  ['keeps its leader at 50 kB/s while a client writes 256 KiB', 621],
  ['notices a link that has become longer', 309],
  ['notices a link that has grown by the time that its queue may take', 1175],
])('%s', async (_, firstSeed) => {
  const { failure } = await explore({ scenario: slowStore(), seeds: 1, firstSeed, progress: false, shrink: false, throwOnFailure: false })
  expect(failure?.toString()).toBeUndefined()
})

it.each([
  [200_000, 300],
  [50_000, 1],
])('keeps a leader under load from %i B/s and %i ms to a link that is narrow and long', (speed, delayMs) => {
  withGroup({}, (group) => {
    const { world, leader } = group
    world.inject(`bandwidth ${speed}`)
    world.inject(`delay ${delayMs}ms`)
    world.run(10_000)
    const writes = group.record(leader, (store) =>
      from(range(1_000)).pipe(mergeMap(() => store.put('a', new Uint8Array(100_000)), 2)),
    )
    const { term } = group.stores.get(leader)!.replica.status.value
    world.run(15_000)
    world.inject('bandwidth 200000')
    world.inject('delay 300ms')
    const before = writes.values.length
    world.run(60_000)
    expect(group.stores.get(leader)!.replica.status.value).toMatchObject({ term, role: 'leader' })
    expect(writes.values.length - before).toBeGreaterThan(25)
  })
})

/** Returns a follower that needs a snapshot of about 2 MB, and is about to get it. */
function leaveBehind(group: SimulatedGroup, fault: (away: number) => string) {
  const { world, leader } = group
  const away = (leader % 3) + 1
  world.crash(away)
  group.call(leader, (store) =>
    from(range(10)).pipe(concatMap((at) => store.put(`key/${at}`, new Uint8Array(100_000))), last()),
  )
  let bytes = 0
  for (const at of range(2)) {
    group.call(leader, (store) => store.put('other', at))
    bytes = group.call(leader, (store) => store.replica.snapshot()).bytes
  }
  world.inject(fault(away))
  world.restart(away)
  group.open(away)
  return { leader, away, bytes }
}

it('goes on with a snapshot where its connection broke, and says how far it is', () => {
  withGroup({}, (group) => {
    const { leader, away, bytes } = leaveBehind(group, (pid) => `bandwidth 200000 *>${pid}`)
    group.world.run(3_000)
    expect(replicaOf(group, away).problem).toMatch(/^is receiving a snapshot from replica \d: 0\.\d of/)
    // Without its first bytes, no stretch between two resets would be long enough.
    for (let left = 5; left > 0; left--) {
      group.world.inject(`reset ${leader}-${away}`)
      group.world.run((0.3 * bytes) / 200)
    }
    expect(replicaOf(group, away).state).toBe('current')
  })
})

it('finishes a snapshot although the next one is due meanwhile', () => {
  withGroup({ store: { snapshotBytes: 10_000 } }, (group) => {
    const { leader, away, bytes } = leaveBehind(group, (pid) => `bandwidth 200000 *>${pid}`)
    const writes = group.record(leader, (store) =>
      interval(250).pipe(mergeMap(() => store.put('busy', new Uint8Array(10_000)))),
    )
    group.world.run((2 * bytes) / 200)
    expect(replicaOf(group, away).state).toBe('current')
    expect(writes.values.length).toBeGreaterThan(50)
  })
})

it('finishes a snapshot although the leader is asked for further ones meanwhile', () => {
  withGroup({}, (group) => {
    const { leader, away, bytes } = leaveBehind(group, (pid) => `bandwidth 200000 *>${pid}`)
    const snapshots = group.record(leader, (store) =>
      interval(1_000).pipe(
        concatMap((at) => store.put('other', at)),
        concatMap(() => store.replica.snapshot()),
      ),
    )
    group.world.run((1.5 * bytes) / 200)
    expect(replicaOf(group, away).state).toBe('current')
    expect(snapshots.values.length).toBeGreaterThan(5)
  })
})

it('installs a snapshot on a disk that takes many election timeouts for it', () => {
  withGroup({}, (group) => {
    const { leader, away } = leaveBehind(group, (pid) => `disk ${pid} slow 2000ms`)
    const isCurrent = () => replicaOf(group, away).state === 'current'
    expect(group.world.runUntil(isCurrent, 40_000)).toBe(true)
    expect(group.leader).toBe(leader)
  })
})

it('keeps a leader, and names the disks, where every sync takes longer than diskStallMs', () => {
  withGroup({}, (group) => {
    for (const pid of group.members) group.world.inject(`disk ${pid} slow 2900ms`)
    const writes = group.record(5, (store) => interval(1_000).pipe(mergeMap(() => store.put('a', 1))))
    group.world.run(40_000)
    const { term } = group.stores.get(1)!.replica.status.value
    group.world.run(30_000)
    expect(writes.values.length).toBeGreaterThan(50)
    expect(group.stores.get(1)!.replica.status.value.term).toBe(term)
    expect(replicaOf(group, 1).warnings).toEqual([
      { type: 'disk-slow', problem: 'has a slow disk: a sync takes 2.9 s' },
    ])
  })
})

it('keeps the locks while the disk of the leader hangs', () => {
  withGroup({}, (group) => {
    const lock = group.record(5, (store) => store.withLock('a', () => NEVER))
    group.world.run(1_000)
    group.world.inject(`disk ${group.leader} stall`)
    group.world.run(15_000)
    expect(lock.hasEnded).toBe(false)
  })
})

it.each([1, 2, 3])('keeps a lock through the crash of a leader 100 ms away, seed %i', (seed) => {
  withGroup({ seed }, (group) => {
    group.world.inject('delay 100ms')
    const lock = group.record(5, (store) => store.withLock('a', () => NEVER))
    group.world.run(10_000 + 500 * seed)
    const { leader } = group
    const { term } = group.stores.get(leader)!.replica.status.value
    group.world.crash(leader)
    group.world.run(6_000)
    expect(group.stores.get((leader % 3) + 1)!.replica.status.value.term).toBe(term + 1)
    expect(lock.hasEnded).toBe(false)
  })
})

it.each([
  [['delay 300ms'], 17_000],
  [[1, 2, 3].map((pid) => `disk ${pid} slow 1500ms`), 35_000],
])('keeps a lock through a crash with %j and the ttlMs of the manual', (faults, ttlMs) => {
  withGroup({}, (group) => {
    for (const fault of faults) group.world.inject(fault)
    const locks = range(4).map((at) => {
      group.world.run(ttlMs / 12)
      return group.record(5, (store) => store.withLock(`${at}`, () => NEVER, { ttlMs }))
    })
    group.world.run(ttlMs)
    group.world.crash(group.leader)
    group.world.run(1.5 * ttlMs)
    expect(locks.map(({ error }) => error)).toEqual(range(4).map(() => undefined))
  })
})
