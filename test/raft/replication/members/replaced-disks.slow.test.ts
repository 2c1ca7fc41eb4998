/** Disks that were replaced: by an old copy, which the group excludes, and by an empty one. */
import type { MemberChange, Replica, ReplicaStatus } from '../../../../src/raft.ts'
import type { ClusterNode } from '../../../../src/index.ts'
import type { Local } from '../../../../src/testing.ts'
import { expect, it } from 'vitest'
import { raftSafety, simStorage, simulate } from '../../../../src/testing.ts'
import type { Pid } from '../../../../src/common/model/pid.ts'
import { openReplica } from '../../../../src/raft.ts'

/** In milliseconds. */
const ELECTION_TIMEOUT_MS = 1_000

type Counter = Replica<{ value: number }, number, number>

it('an old copy of a disk does not vote for replicas that lack what it has forgotten', () => {
  const replicas = new Map<Pid, Counter>()
  simulate({ peers: 5, protocol: counter(replicas) }, (world) => {
    raftSafety(world)
    const status = (pid: Pid): ReplicaStatus => (replicas.get(pid) as Counter).status.value
    const add = (pid: Pid): void => {
      world.as(pid, () => void replicas.get(pid)?.propose(1).subscribe())
      world.run(1_000)
    }
    world.run(3_000)
    world.inject('crash 1; crash 2')
    world.run(3_000)
    world.inject('crash 5; restart 5')
    world.run(1_000)
    add(3)
    world.inject('crash 5; disk 5 rewind; restart 5')
    world.run(1_000)
    expect(status(5).isExcluded).toBe(true)
    // 1, 2 and 5 are a majority of the five, and lack the latest command.
    world.inject('crash 3; crash 4; restart 1; restart 2')
    world.run(10_000)
    expect([1, 2, 5].map((pid) => status(pid).leader)).toEqual([undefined, undefined, undefined])
    world.inject('restart 3')
    world.run(5_000)
    add(1)
    const values: number[] = []
    world.as(2, () =>
      replicas
        .get(2)
        ?.read(({ value }) => value)
        .subscribe((one) => values.push(one)),
    )
    world.run(1_000)
    expect(values).toEqual([2])
  })
})

it('a new disk reads as soon as the group has recorded it', () => {
  const replicas = new Map<Pid, Counter>()
  simulate({ peers: 3, protocol: counter(replicas) }, (world) => {
    const values: number[] = []
    const read = ({ value }: { value: number }): number => value
    const change = (members: MemberChange): void =>
      world.as(1, () => void replicas.get(1)?.change(members).subscribe())
    world.run(3_000)
    world.inject('crash 3')
    world.as(1, () => void replicas.get(1)?.propose(1).subscribe())
    change({ remove: [3] })
    world.run(1_000)
    world.inject('disk 3 wipe; restart 3')
    world.as(
      3,
      () =>
        void replicas
          .get(3)
          ?.read(read)
          .subscribe((value) => values.push(value)),
    )
    world.run(2_000)
    expect(values).toEqual([])
    change({ add: [{ pid: 3, endpoint: 'tcp://node-3:7000' }] })
    world.run(ELECTION_TIMEOUT_MS / 2)
    expect(values).toEqual([1])
  })
})

function counter(replicas: Map<Pid, Counter>) {
  return (node: ClusterNode, local: Local): void => {
    const replica = openReplica(node, {
      group: 'counter',
      members: [node.pid, ...node.peers.value.keys()],
      storage: simStorage(local),
      machine: { initial: () => ({ value: 0 }), apply: (state, by: number) => (state.value += by) },
      electionTimeoutMs: ELECTION_TIMEOUT_MS,
    })
    replicas.set(node.pid, replica)
  }
}
