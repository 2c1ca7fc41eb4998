/** What a replica says and serves while it starts, is cut off, is removed, and closes. */
// @module-tag simulation
import { describe, expect, it } from 'vitest'
import { list, simGroup } from '../sim-group.ts'
import { openReplica, whileLeader } from '../../../../src/raft.ts'
import { raftSafety, simStorage } from '../../../../src/testing.ts'
import { NEVER } from 'rxjs'
import '../../../support/refuse-warnings.ts'

const peer = (pid: number) => ({ pid, endpoint: `tcp://node-${pid}:7000` })

describe('a local read at a replica that restarts without its group', () => {
  it.each([
    ['waits after a crash, with a warning', 'crash', 'waits'],
    ['has the snapshot after a crash', 'snapshot', ['a']],
    ['has everything after close', 'close', ['a', 'b']],
  ])('%s', (_, how, expected) => {
    simGroup({}, (group, world) => {
      raftSafety(world)
      group.add(3, 'a')
      if (how === 'snapshot') group.call(3, (replica) => replica.snapshot())
      group.add(3, 'b')
      if (how === 'close') world.as(3, () => void group.at(3).close())
      world.run(2_000)
      world.partition([1, 2], [3])
      group.restart(3)
      expect(group.items(3, 'local')).toEqual(expected)
      expect(group.at(3).replicationState.value).toBe('starting')
      if (how !== 'crash') return
      expect(group.warnings).toEqual([expect.stringMatching(/node 3.*no leader.*all reads wait/)])
      world.heal()
      expect(group.items(3, 'local')).toEqual(['a', 'b'])
    })
  })
})

describe('a replica', () => {
  it.each([
    [3, 'cut 3-1; cut 3-2', 'cut-off'],
    [1, 'cut 1-2; cut 1-3', 'cut-off'],
    [3, 'disk 3 full', 'behind'],
  ])('%i knows within 4 s after "%s" that it is %s', (pid, fault, replicationState) => {
    simGroup({}, (group, world) => {
      group.lead(1)
      group.items(pid)
      expect(group.at(pid).replicationState.value).toBe('current')
      world.inject(fault)
      if (replicationState === 'behind') for (const item of 'abcd') group.add(1, item.repeat(600_000))
      world.run(4_000)
      expect(group.at(pid).replicationState.value).toBe(replicationState)
    })
  })

  it('on an empty folder asks to check the path before it advises a replacement', () => {
    simGroup({}, (group, world) => {
      group.add(1, 'a')
      world.inject('crash 3; disk 3 wipe; restart 3')
      world.run(10_000)
      expect(group.at(3).replicationState.value).toBe('excluded')
      expect(group.warnings).toContainEqual(expect.stringMatching(/node 3.*check its path.*replace: \[3\]/))
    })
  })

  it.each(['alive', 'dead', 'leading'])(
    'removed while %s refuses calls until it is added',
    (how) => {
      simGroup({}, (group, world) => {
        const leader = how === 'leading' ? 3 : 1
        group.lead(leader)
        if (how === 'dead') world.crash(3)
        expect(group.call(leader, (replica) => replica.change({ remove: [3] }))).toEqual({
          voters: [1, 2],
        })
        world.run(15_000)
        if (how === 'dead') world.restart(3)
        const outcomes = [
          group.add(3, 'a'),
          group.items(3),
          group.call(3, (replica) => replica.transfer()),
          group.call(3, (replica) => replica.change({ remove: [2] })),
        ]
        group.restart(3)
        for (const outcome of [...outcomes, group.items(3)])
          expect(outcome).toMatchObject({ code: 'REPLICA_REMOVED' })
        group.call(1, (replica) => replica.change({ add: [peer(3)] }))
        world.run(100)
        expect(group.add(3, 'b')).toMatchObject([{ result: 1 }])
      })
    },
  )

  it.each([
    [/waiting for founding members \(pid 3\)/, (pid: number) => ({ group: pid === 3 ? 'lits' : 'list' })],
    [/not peers of its node \(pid 7\)/, () => ({ members: [1, 2, 3, 7] })],
  ])('warns once after 5 s: %s', (warning, options) => {
    simGroup({ options }, (group, world) => {
      world.run(4_900)
      expect(group.warnings).toEqual([])
      for (const ms of [700, 20_000]) {
        world.run(ms)
        expect(group.warnings.filter((text) => text.startsWith('node 1'))).toEqual([
          expect.stringMatching(warning),
        ])
      }
    })
  })

  it('is the only live one of its group on its node', () => {
    simGroup({ peers: 1 }, (group, world) => {
      const open = () =>
        world.as(1, (node, local) =>
          openReplica(node, {
            group: 'list',
            members: [1],
            storage: simStorage(local),
            machine: list,
          }),
        )
      group.add(1, 'a')
      expect(open).toThrow(/already has a replica of "list"/)
      world.as(1, () => void group.at(1).close())
      world.run(1_000)
      const next = open()
      expect(group.call(1, () => next.propose('b'))).toMatchObject({ result: 2 })
    })
  })

  it.each(['transfer', 'close', 'node'])('aborts the job of whileLeader: %s', (how) => {
    simGroup({}, (group, world) => {
      group.lead(1)
      const signals: AbortSignal[] = []
      group.call(
        1,
        (replica) => whileLeader(replica, ({ signal }) => (signals.push(signal), NEVER)),
        100,
      )
      expect(signals.map(({ aborted }) => aborted)).toEqual([false])
      if (how === 'transfer') group.lead(2)
      else world.as(1, (node) => void (how === 'node' ? node : group.at(1)).close())
      world.run(500)
      expect(signals.map(({ aborted }) => aborted)).toEqual([true])
    })
  })

  it('fails rather than give up a committed entry', () => {
    simGroup({}, (group, world) => {
      group.lead(1)
      world.crash(3)
      group.restart(2)
      group.add(1, 'a')
      // 2 forgets the entry, and 3 has not learnt of the start that would give it away.
      world.partition([1], [2, 3])
      world.inject('crash 2; disk 2 rewind; restart 2; restart 3')
      world.run(10_000)
      group.lead(3)
      group.add(3, 'b')
      world.inject('heal')
      world.run(20_000)
      expect(group.errors.get(1)).toMatchObject({ code: 'INVARIANT_VIOLATED' })
    })
  })
})

describe('members', () => {
  it('may have pid 0: it founds, leads, is removed and is added', () => {
    simGroup({ peers: [0, 1, 2] }, (group, world) => {
      raftSafety(world)
      group.add(0, 'a')
      group.lead(2)
      expect(group.call(1, (replica) => replica.transfer(0))).toBe(0)
      expect(group.call(1, (replica) => replica.change({ remove: [0] }))).toEqual({
        voters: [1, 2],
      })
      expect(group.call(1, (replica) => replica.change({ add: [peer(0)] }))).toEqual({
        voters: [0, 1, 2],
      })
      group.call(0, (replica) => replica.snapshot())
      group.restart(0, 1, 2)
      expect(group.items(0)).toEqual(['a'])
    })
  })

  it('that were added are found after a restart, unless the node has another address', () => {
    simGroup({ peers: 2, peersOf: (pid) => (pid === 1 ? [] : [1]) }, (group, world) => {
      group.call(1, (replica) => replica.change({ add: [peer(2)] }))
      group.restart(1, 2)
      expect(group.add(2, 'a')).toMatchObject([{ result: 1 }])
      const discover = (...peers: ReturnType<typeof peer>[]) => {
        world.as(1, (node) => node.peers.next(new Map(peers.map((one) => [one.pid, one]))))
        return world.node(1).peers.value.get(2)
      }
      const moved = { pid: 2, endpoint: 'tcp://elsewhere:7000' }
      expect(discover()).toEqual(peer(2))
      expect(discover(moved)).toEqual(moved)
      expect(discover(moved, peer(9))).toEqual(moved)
    })
  })
})
