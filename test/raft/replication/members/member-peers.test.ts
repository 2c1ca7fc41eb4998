/** What `replica.peers` adds to the peers of a node, and what it leaves to the operator. */
import { Subject } from 'rxjs'
import { expect, it } from 'vitest'
import type { Files } from '../../../../src/common/ports/files.ts'
import { servicesOf } from '../../../../src/common/ports/node-services.ts'
import { union } from '../../../../src/discovery.ts'
import type { ClusterNode, Peers } from '../../../../src/index.ts'
import { openReplica } from '../../../../src/raft.ts'
import { type World, simStorage, simulate } from '../../../../src/testing.ts'
import { type ListReplica, SimGroup, list } from '../sim-group.ts'

const SNAPSHOT_BYTES = 16_384
const peer = (pid: number) => ({ pid, endpoint: `tcp://node-${pid}:7000` })
const listing = (...pids: number[]): Peers => new Map(pids.map((pid) => [pid, peer(pid)]))

/** Returns the files with a prefix, so that two replicas can share a simulated disk. */
function folderOf(disk: Files, prefix: string): Files {
  const own = (names: readonly string[] = []) =>
    names.filter((name) => name.startsWith(prefix)).map((name) => name.slice(prefix.length))
  return {
    lock: (done) => disk.syncFolder(done),
    close: (done) => disk.syncFolder(done),
    syncFolder: (done) => disk.syncFolder(done),
    list: (done) => disk.list((error, names) => done(error, own(names))),
    open: (name, create, done) => disk.open(prefix + name, create, done),
    rename: (from, to, done) => disk.rename(prefix + from, prefix + to, done),
    remove: (name, done) => disk.remove(prefix + name, done),
  }
}

interface Scene {
  readonly world: World
  readonly groups: readonly [SimGroup, SimGroup]
  readonly nodes: Map<number, ClusterNode>
  readonly warnings: string[]
  /** Returns which of the founders have node 4 as a peer. */
  holders(): number[]
  answer(pid: number, peers: Peers): void
}

/** Nodes 1 to 3 found two groups, and add node 4 to the first. Only its own config lists it. */
function scene(body: (scene: Scene) => void) {
  const groups = [new SimGroup(), new SimGroup()] as const
  const [nodes, sources] = [new Map<number, ClusterNode>(), new Map<number, Subject<Peers>>()]
  const warnings: string[] = []
  simulate(
    {
      peers: 4,
      peersOf: (pid) => [1, 2, 3].filter((one) => one !== pid),
      protocol: (node, local) => {
        const { pid } = node
        Object.assign(servicesOf(node) ?? {}, { warn: (text: string) => warnings.push(text) })
        nodes.set(pid, node)
        sources.set(pid, new Subject())
        union(sources.get(pid)!).subscribe(node.peers)
        for (const [index, { replicas }] of groups.entries()) {
          const members = [...new Set([1, 2, 3, pid])]
          const storage = simStorage({
            ...local,
            disk: folderOf(local.disk, `g${index}-`) as never,
          })
          const replica = openReplica(node, {
            group: `g${index}`,
            members,
            storage,
            machine: list,
            snapshotBytes: SNAPSHOT_BYTES,
          })
          replicas.set(pid, replica as ListReplica)
          replica.peers.subscribe(node.peers)
        }
      },
    },
    (world) => {
      for (const group of groups) group.world = world
      groups[0].add(1, 'first')
      expect(change(groups[0], { add: [peer(4)] })).toEqual({ voters: [1, 2, 3, 4] })
      world.run(500)
      const holders = () => [1, 2, 3].filter((pid) => nodes.get(pid)!.peers.value.has(4))
      const answer = (pid: number, peers: Peers) =>
        world.as(pid, () => sources.get(pid)!.next(peers))
      body({ world, groups, nodes, warnings, holders, answer })
    },
  )
}

function change(group: SimGroup, members: Parameters<ListReplica['change']>[0], at = 1) {
  return group.call(at, (replica) => replica.change(members))
}

it('a member that only the log supplies survives every answer, without a gap', () =>
  scene(({ world, nodes, answer, warnings }) => {
    const node = nodes.get(1)!
    const seen: boolean[] = []
    world.as(1, () => node.peers.subscribe((peers) => seen.push(peers.has(4))))
    answer(1, listing(2, 3))
    answer(1, new Map([...node.peers.value, [7, peer(7)]]))
    answer(1, listing(2, 3))
    world.as(1, () => node.peers.next(listing(2, 3)))
    expect([seen, warnings]).toEqual([[true, true, true, true, true], []])
  }))

it('a group whose configs were never updated comes back after a restart of all', { tags: 'slow' }, () =>
  scene(({ world, groups: [group], holders }) => {
    group.restart(1, 2, 3, 4)
    world.crash(3)
    expect(group.add(4, 'second')).toMatchObject([{ result: 2 }])
    expect(holders()).toEqual(expect.arrayContaining([1, 2]))
  }))

it.each<[string, (scene: Scene) => void]>([
  ['removePeer', ({ world, nodes }) => world.as(1, () => nodes.get(1)!.removePeer(4))],
  ['a source', ({ answer }) => [listing(2, 3, 4), listing(2, 3)].forEach((one) => answer(1, one))],
])('a member that %s has removed stays out, with one warning', { tags: 'slow' }, (_title, remove) =>
  scene((parts) => {
    const { world, groups, holders, answer, warnings } = parts
    remove(parts)
    answer(1, listing(2, 3, 7))
    change(groups[0], { remove: [3] }, 2)
    world.run(1_000)
    expect([holders(), groups[0].at(1).peers.value.has(4)]).toEqual([[2, 3], false])
    expect(warnings.filter((text) => text.includes('remove it from the group'))).toEqual([
      expect.stringMatching(/"g0" still has the member 4/),
    ])
    answer(1, listing(2, 3, 4))
    expect(holders()).toEqual([1, 2, 3])
  }),
)

it.each(['a follower', 'the leader', 'cut off'])('a removed member learns of it as %s', { tags: 'slow' }, (role) =>
  scene(({ world, groups: [group], holders, warnings }) => {
    group.lead(role === 'the leader' ? 4 : 1)
    if (role === 'cut off') world.partition([1, 2, 3], [4])
    expect(change(group, { remove: [4] })).toEqual({ voters: [1, 2, 3] })
    world.run(3_000)
    world.heal()
    world.run(20_000)
    expect(group.add(4, 'refused')).toMatchObject({ code: 'REPLICA_REMOVED' })
    expect([holders(), warnings.filter((text) => text.includes('still has'))]).toEqual([[], []])
    expect(change(group, { add: [peer(4)] })).toEqual({ voters: [1, 2, 3, 4] })
  }),
)

it('a restart does not bring back a member that has left', { tags: 'slow' }, () =>
  scene(({ world, groups: [group], holders }) => {
    // The snapshot that this entry causes still has the member.
    group.add(1, 'x'.repeat(2 * SNAPSHOT_BYTES))
    world.run(1_000)
    change(group, { remove: [4] })
    world.run(10_000)
    group.restart(1, 2, 3)
    world.runUntil(() => holders().length > 0, 3_000)
    expect(holders()).toEqual([])
    expect(group.items(1)).toHaveLength(2)
  }))

it('a member stays until it has left all groups, or for good if a source lists it', { tags: 'slow' }, () =>
  scene(({ world, groups, holders, answer }) => {
    expect(change(groups[1], { add: [peer(4)] })).toEqual({ voters: [1, 2, 3, 4] })
    answer(3, listing(1, 2, 4))
    const after = groups.map((group) => {
      change(group, { remove: [4] })
      world.run(10_000)
      return holders()
    })
    expect(after).toEqual([[1, 2, 3], [3]])
  }))

it('a closed replica neither removes its members, nor protects them from an answer', () =>
  scene(({ world, groups, holders, answer }) => {
    world.as(1, () => void groups[0].at(1).close())
    world.run(10_000)
    expect(holders()).toEqual([1, 2, 3])
    answer(1, listing(2, 3))
    expect(holders()).toEqual([2, 3])
  }))

it.each([
  ['during its farewell', 0],
  ['later', 20_000],
])('a removed peer that the group adds again %s is a peer again', { tags: 'slow' }, (_, waitMs) =>
  scene(({ world, groups: [group], nodes, holders, warnings }) => {
    change(group, { remove: [4] })
    world.run(200)
    for (const pid of [1, 2, 3]) world.as(pid, () => nodes.get(pid)!.removePeer(4))
    world.run(waitMs)
    expect(holders()).toEqual([])
    expect(change(group, { add: [peer(4)] })).toEqual({ voters: [1, 2, 3, 4] })
    world.run(20_000)
    expect([holders(), warnings.filter((text) => text.includes("node's peers"))]).toEqual([
      [1, 2, 3],
      [],
    ])
    world.as(1, () => nodes.get(1)!.removePeer(4))
    world.run(1_000)
    expect(holders()).toEqual([2, 3])
  }),
)

it('a member that a source has removed and listed again is no longer withheld', () =>
  scene(({ world, groups: [group], answer }) => {
    change(group, { remove: [4] })
    world.run(20_000)
    for (const one of [listing(2, 3, 4), listing(2, 3), listing(2, 3, 4)]) answer(1, one)
    const { discovering } = servicesOf(world.as(1, (node) => node))!.peers
    expect(discovering.isDropped(peer(4))).toBe(false)
  }))
