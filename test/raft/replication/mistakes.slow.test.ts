/** Wrong arguments, new shapes of the state, crashes and idle time. */
// @module-tag simulation
import { expect, it, vi } from 'vitest'
import fc from 'fast-check'
import { folderBytes } from '../../scenarios/folders.ts'
import { list, simGroup } from './sim-group.ts'
import { openReplica } from '../../../src/raft.ts'
import { replicaReports } from '../../../src/raft/replication/admin/node-replicas.ts'
import { withGroup } from '../store/simulated-group.ts'
import '../../support/refuse-warnings.ts'

const PADDING = new Uint8Array(12_000)

it('a change with values of any type is refused at any member, and commits go on', () => {
  const wrong = fc.oneof(fc.constantFrom('2', -1, 2 ** 32 + 1, undefined), fc.object(), fc.string())
  const peer = fc.oneof(
    wrong,
    fc.record({ pid: wrong, endpoint: fc.constant('tcp://a:1') }),
    fc.record({ pid: fc.constant(4), endpoint: wrong }),
  )
  const changes = fc.oneof(
    fc.record({ add: fc.tuple(peer) }),
    fc.record({ remove: fc.tuple(wrong) }),
    fc.record({ replace: fc.tuple(wrong) }),
  )
  simGroup({}, (group, world) => {
    for (const [at, change] of fc.sample(changes, { seed: 1, numRuns: 90 }).entries()) {
      const outcome = group.call(1 + (at % 3), (replica) => replica.change(change as never))
      expect(outcome).toMatchObject({ code: 'CHANGE_INVALID' })
    }
    group.add(1, 'a')
    expect(group.items(2)).toEqual(['a'])
    const storage = { open() {}, write() {}, read() {} }
    const options = { group: 'g', members: [1, undefined], storage, machine: list }
    expect(() => openReplica(world.node(1), options as never)).toThrow(/expected pids/)
  })
})

it('an option of a wrong type is refused by name before the storage is opened', () => {
  const wrong = fc.oneof(
    fc.constantFrom(-1, NaN, true, 2n, Symbol()),
    fc.object(),
    fc.array(fc.string()),
  )
  const names = fc.constantFrom(
    ...['group', 'members', 'storage', 'machine', 'electionTimeoutMs', 'heartbeatMs'],
    ...['diskStallMs', 'maxClockDrift', 'maxPending', 'snapshotBytes', 'scheduler', 'random'],
    ...['machine.apply', 'machine.initial', 'machine.migrate'],
  )
  simGroup({}, (_, world) => {
    const storage = { open: vi.fn(), write() {}, read() {} }
    const property = fc.property(names, wrong, (name, value) => {
      const [option, field] = name.split('.')
      const machine = { ...list, version: 2 }
      const given = field === undefined ? value : { ...machine, [field]: value }
      const options = { group: 'g', members: [1], storage, machine, [option!]: given }
      expect(() => openReplica(world.node(1), options as never)).toThrow(
        expect.objectContaining({
          code: 'INVALID_ARGUMENT',
          message: expect.stringContaining(option!),
        }),
      )
    })
    fc.assert(property, { seed: 1, numRuns: 500 })
    expect(storage.open).not.toHaveBeenCalled()
  })
})

it('migrate gives the same state from a snapshot and from the log', () => {
  let machine: object = list
  simGroup({ options: () => ({ machine }) as never }, (group, world) => {
    group.add(3, 'a')
    group.call(3, (replica) => replica.snapshot())
    machine = {
      ...list,
      version: 3,
      migrate: (state: { items: unknown[] }, to: number) => void state.items.push(to),
    }
    group.restart(1, 2, 3)
    world.run(5_000)
    for (const pid of [1, 2, 3]) expect(group.items(pid)).toEqual(['a', 2, 3])
  })
})

it('a missing field, and an apply that throws at one replica, are reported', () => {
  let machine: object = list
  simGroup({ options: () => ({ machine }) as never }, (group, world) => {
    group.add(3, 'a')
    group.call(3, (replica) => replica.snapshot())
    machine = {
      initial: () => ({ items: [], more: [] }),
      apply: (state: { more: unknown[] }) => state.more.push(1),
    }
    group.restart(1, 2, 3)
    group.add(1, 'b')
    world.run(5_000)
    expect(group.warnings.join()).toMatch(/node 3: .* lacks some fields returned by initial\(\) \(more\)/)
    expect(group.events).toContainEqual(expect.objectContaining({ type: 'state-mismatch', pid: 3 }))
  })
})

it('a local read after a crash is not older than one before', () => {
  simGroup({}, (group) => {
    group.add(3, 'a')
    group.call(3, (replica) => replica.snapshot())
    group.add(3, 'b')
    group.restart(3)
    expect(group.items(3, 'local')).toEqual(['a', 'b'])
  })
})

it('a prefix is deleted in one step, and a store outlives disks smaller than its history', () => {
  withGroup({}, (group) => {
    for (const pid of [1, 2, 3]) group.world.inject(`disk ${pid} size 700000`)
    for (let at = 0; at < 150; at++)
      group.call(5, (store) => store.put(`a/${at % 3}`, new Uint8Array(10_000)))
    group.call(5, (store) => store.put('b', 1))
    expect(folderBytes(group.world, 1)).toBeLessThanOrEqual(700_000)
    expect(group.call(5, (store) => store.deletePrefix('a/'))).toEqual({
      deleted: 3,
      revision: 154,
    })
    expect(group.call(1, (store) => store.list('')).map(({ key }) => key)).toEqual(['b'])
  })
})

it.each([
  ['replaced', 1],
  ['restarted', 12],
])('a member that was away follows and elects members that were %s meanwhile', (how, times) => {
  simGroup({ peers: 5 }, (group, world) => {
    group.add(1, 'a')
    world.crash(5)
    for (let round = 0; round < times; round++) {
      for (const pid of [1, 2, 3, 4]) {
        world.inject(
          `crash ${pid}; ${how === 'replaced' ? `disk ${pid} wipe; ` : ''}restart ${pid}`,
        )
        if (how === 'replaced') group.call(1 + (pid % 4), (one) => one.change({ replace: [pid] }))
        expect(group.items(pid)).toEqual(['a'])
      }
    }
    // Its vote is needed.
    world.inject('crash 3; crash 4')
    group.restart(1, 2)
    world.restart(5)
    group.add(1, 'b')
    expect(group.items(5)).toEqual(['a', 'b'])
  })
})

it.each([5_000, 2 ** 26])(
  'a follower on a small disk neither waits for its own snapshots nor merges writes beyond the room, with snapshotBytes %i',
  (snapshotBytes) => {
    withGroup({ store: { snapshotBytes } }, (group) => {
      const { world } = group
      const pid = group.members.find((one) => one !== group.leader)!
      group.call(pid, (store) => store.replica.snapshot())
      world.inject(`disk ${pid} size ${folderBytes(world, pid) + 100_000}`)
      const never = { if: [{ key: 'k', ifRevision: 1 }], then: [{ put: 'k', value: PADDING }] }
      const write = () => group.call(pid, (store) => store.transact(never))
      const startMs = world.nowMs
      for (let at = 0; at < 30; at++) write()
      world.run(100)
      expect(world.nowMs - startMs).toBeLessThan(1_000)
      expect(replicaReports(world.node(pid))[0]).toMatchObject({ pendingSyncMs: 0 })
      world.inject(`disk ${pid} stall`)
      for (let at = 0; at < 60; at++) write()
      world.inject(`disk ${pid} run`)
      world.run(5_000)
      expect(replicaReports(world.node(pid))[0]).toMatchObject({
        state: 'current',
        pendingSyncMs: 0,
      })
    })
  },
)
