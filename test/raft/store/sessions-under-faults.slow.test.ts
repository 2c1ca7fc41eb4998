/**
 * Searches for a session that is lost, expires at the wrong time or is written out of order, while
 * faults last about as long as an empty lease does. `SEEDS` sets the number of runs.
 */
// @module-tag simulation
import { map } from 'rxjs'
import { expect, it } from 'vitest'
import { seededRandom } from '../../../src/common/base/seeded-random.ts'
import type { StoreReplica } from '../../../src/raft/store/server/store-machine.ts'
import { allowWarnings } from '../../support/warnings.ts'
import { type SimulatedGroup, withGroup } from './simulated-group.ts'

const SEEDS = Array.from({ length: Number(process.env['SEEDS'] ?? 4) }, (_, at) => at + 1)
const MINUTE_MS = 60_000
const TTL_MS = 25 * MINUTE_MS
/** A deletion may be 1.5 s late. The rest is for elections, and for a watch that changes its member. */
const TOLERANCE_MS = 15_000
const OBSERVER = 6

/** Each fault cuts the writer off, and returns its cure. */
const FAULTS: readonly ((group: SimulatedGroup, writer: number) => () => void)[] = [
  ({ world }, writer) => {
    world.pause(writer)
    return () => world.resume(writer)
  },
  ({ world }, writer) => {
    world.partition(
      [writer],
      world.pids.filter((pid) => pid !== writer),
    )
    return () => world.heal()
  },
]

it.each(SEEDS)(
  'sessions survive a long stall of their writer, and expire on time: seed %i',
  (seed) =>
    withGroup({ seed, store: { maxLeaseMs: 2 * TTL_MS } }, (group) => {
      allowWarnings(/store "s"/)
      const { world, members } = group
      const random = seededRandom(seed)
      const pick = <T>(all: readonly T[]): T => all[Math.floor(random() * all.length)]!
      const writer = pick([...members, 5])
      world.inject('delay 5ms')

      const changes = group.record(OBSERVER, (store) =>
        store
          .watch('', { from: 1 })
          .pipe(map((change) => ({ value: undefined, ...change, atMs: world.nowMs }))),
      ).values
      group.call(writer, (store) => store.put('ready', true))

      // The fault meets these writes at different steps: before, during and after their grants.
      const writes = Array.from({ length: 12 }, (_, value) => {
        const [key, ttlMs] = [pick(['a', 'b', 'c']), TTL_MS + pick([0, 0, 1_000, 2_000])]
        world.run(random() * 4)
        const seen = group.record(writer, (store) => store.put(key, value, { ttlMs }))
        return { key, value, ttlMs, seen }
      })
      world.run(random() * 20)
      const cure = pick(FAULTS)(group, writer)
      world.run(9.9 * MINUTE_MS + random() * 0.5 * MINUTE_MS)
      cure()
      group.until('the writes', () => writes.every(({ seen }) => seen.hasEnded), MINUTE_MS)
      const answeredMs = world.nowMs

      const restarted = pick(members.filter((pid) => pid !== writer))
      group.call(restarted, (store) => store.replica.snapshot())
      world.crash(restarted)
      world.restart(restarted)
      group.open(restarted)
      world.run(11 * MINUTE_MS)
      const states = members.map((pid) => (group.stores.get(pid)!.replica as StoreReplica).state)
      for (const { leases } of states) expect(leases.size).toBeLessThanOrEqual(3)
      world.run(TTL_MS - 10 * MINUTE_MS)

      for (const key of new Set(writes.map((write) => write.key))) {
        const own = writes.filter((write) => write.key === key)
        const done = own.filter(({ seen }) => seen.error === undefined)
        const failures = own.flatMap(({ seen }) => seen.error?.code ?? [])
        // Only a write that a later one has replaced may fail.
        expect(done.at(-1)).toBe(own.at(-1))
        expect(failures.filter((code) => code !== 'LEASE_LOST')).toEqual([])
        const history = changes.filter((change) => change.key === key)
        expect(history.map(({ value }) => value)).toEqual([
          ...done.map(({ value }) => value),
          undefined,
        ])
        const [written, deleted] = history.slice(-2)
        const { ttlMs } = own.at(-1)!
        expect(deleted!.atMs).toBeGreaterThanOrEqual(written!.atMs + ttlMs - TOLERANCE_MS)
        expect(deleted!.atMs).toBeLessThanOrEqual(answeredMs + ttlMs + TOLERANCE_MS)
      }
      expect(new Set(states.map(({ hash }) => hash)).size).toBe(1)
    }),
)
