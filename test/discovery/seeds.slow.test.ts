/** `seeds`: simulated nodes that know one address find each other. */
// @module-tag simulation
import { describe, expect, it } from 'vitest'
import type { ClusterNode } from '../../src/node/cluster-node.ts'
import type { Local } from '../../src/testing/simulation/world.ts'
import type { Pid } from '../../src/common/model/pid.ts'
import { BehaviorSubject, NEVER, type Subscription, VirtualTimeScheduler, of } from 'rxjs'
import type { DiscoveringNode, DiscoveryEvent } from '../../src/common/ports/discovering-node.ts'
import { provideServices } from '../../src/common/ports/node-services.ts'
import type { Links, Peer, Peers } from '../../src/common/model/peer.ts'
import type { Seed } from '../../src/node/admission/ask-members.ts'
import type { World } from '../../src/testing.ts'
import { collect } from '../node/collect.ts'
import { seeds } from '../../src/discovery.ts'
import { simulate } from '../../src/testing.ts'

const SEED = 'tcp://node-1:7000'
const common = { peersOf: () => [], admit: () => 'add' as const }

function discover(node: ClusterNode, { scheduler, random }: Local): Subscription {
  return seeds(node, [SEED], { scheduler, random }).subscribe(node.peers)
}

/** Returns whether every pid has a link to each of the others. */
function isMesh(world: World, pids: readonly Pid[]): boolean {
  return pids.every((pid) => {
    const { value } = world.node(pid).links
    return pids.every((other) => other === pid || value.get(other)?.state === 'up')
  })
}

describe('from one seed', () => {
  it('50 nodes know each other within 10 s, also after the seed has died', () => {
    simulate({ ...common, peers: 50, protocol: discover }, (world) => {
      expect(world.runUntil(() => isMesh(world, world.pids), 10_000)).toBe(true)
      world.crash(1)
      world.run(10_000)
      const living = world.pids.filter((pid) => pid !== 1)
      expect(isMesh(world, living)).toBe(true)
      expect(living.every((pid) => world.node(pid).peers.value.size === 49)).toBe(true)
    })
  })

  it('a member that closes is forgotten by all, and not named to new ones', () => {
    const protocol = (node: ClusterNode, { scheduler, random }: Local): Subscription =>
      seeds(node, [SEED], { scheduler, random, graceMs: 30_000 }).subscribe(node.peers)
    simulate({ ...common, peers: 4, protocol }, (world) => {
      world.run(2_000)
      world.crash(3)
      world.crash(4)
      world.run(60_000)
      expect([...world.node(1).peers.value.keys()]).toEqual([2, 3, 4])
      world.run(60_000)
      expect([1, 2].map((pid) => [...world.node(pid).peers.value.keys()])).toEqual([[2], [1]])
      world.restart(4)
      world.run(2_000)
      expect([...world.node(4).peers.value.keys()].toSorted()).toEqual([1, 2])
      expect(isMesh(world, [1, 2, 4])).toBe(true)
    })
  })

  it('the halves of a partition keep each other, and find each other again', () => {
    simulate({ ...common, peers: 6, protocol: discover }, (world) => {
      world.run(2_000)
      world.partition([1, 2, 3], [4, 5, 6])
      world.run(120_000)
      expect(isMesh(world, [4, 5, 6])).toBe(true)
      world.heal()
      expect(world.runUntil(() => isMesh(world, world.pids), 20_000)).toBe(true)
    })
  })
})

it('a seed that does not answer changes nothing, and is reported once', () => {
  simulate({ ...common, peers: 2, protocol: discover }, (world) => {
    world.run(1_000)
    const events = collect(world.node(2).events)
    world.crash(1)
    world.run(60_000)
    expect(events.filter(({ type }) => type === 'discovery-failed')).toMatchObject([
      { error: { code: 'NO_ANSWER' } },
    ])
    expect([...world.node(2).peers.value.keys()]).toEqual([1])
  })
})

it('a member that is named at the address of a peer does not push it out while its link is up', () => {
  simulate({ ...common, peers: 2, protocol: discover }, (world) => {
    world.run(1_000)
    const { peers, links } = world.node(1)
    const endpoint = 'tcp://node-2:7000'
    const askMembers = () => of(new Map([[7, { pid: 7, endpoint }]]))
    const scheduler = new VirtualTimeScheduler()
    const asking = seeds({ askMembers, peers, links }, [SEED], { scheduler, random: () => 0 })
    const subscription = asking.subscribe(peers)
    expect([...peers.value.keys()]).toEqual([2])
    subscription.unsubscribe()
  })
})

describe('a member that lies', () => {
  const of2 = (port: number) => ({ pid: 2, endpoint: `tcp://node-2:${port}` })

  /** Node 1, which knows node 2 without a link to it; `answer` is that of each member that it asks. */
  function asking(answer: (asked: Partial<Peer>) => readonly Peer[], peers: readonly Peer[] = []) {
    const scheduler = new VirtualTimeScheduler()
    const events: DiscoveryEvent[] = []
    const links = new BehaviorSubject<Links>(new Map())
    const subject = new BehaviorSubject<Peers>(toMap(peers))
    const discovering: DiscoveringNode = {
      links,
      closing: NEVER,
      report: (event) => events.push(event),
      usable: (candidates) => ({ peers: candidates }),
      found: () => {},
      cluster: 'test',
      current: () => new Map(),
      isDropped: () => false,
      invalidFiles: new Map(),
      entered: () => undefined,
      unusable: () => undefined,
    }
    const node = { askMembers: (one: Seed) => of(toMap(answer(one))), peers: subject, links }
    const options = { scheduler, random: () => 0, everyMs: 1_000 }
    const observer = Object.assign(subject, { discovering })
    provideServices({ ...node, closed: {}, outbox: {}, inbox: {} } as never, { peers: observer } as never)
    const subscription = seeds(node, [SEED], options).subscribe(observer)
    const run = (ms: number): void => {
      scheduler.maxFrames = scheduler.now() + ms
      scheduler.flush()
    }
    return { subject, links, events, run, subscription }
  }

  it('cannot move a peer that is down: it moves when it answers there itself', () => {
    let isThere = false
    const { subject, run, subscription } = asking(
      ({ endpoint }) => (endpoint === SEED || isThere ? [of2(9)] : []),
      [of2(7)],
    )
    run(10_000)
    expect([...subject.value.values()]).toEqual([of2(7)])
    isThere = true
    run(3_000)
    expect([...subject.value.values()]).toEqual([of2(9)])
    subscription.unsubscribe()
  })

  it('adds a bounded number of peers that are never reached, which is reported once', () => {
    const named = Array.from({ length: 4_000 }, (_, index) => ({
      pid: index + 10,
      endpoint: `tcp://nowhere-${index}:7000`,
    }))
    const { subject, links, events, run, subscription } = asking(
      ({ endpoint }) => (endpoint === SEED ? named : []),
      [of2(7)],
    )
    run(60_000)
    expect(subject.value.size).toBe(1 + 128)
    expect(subject.value.get(2)).toEqual(of2(7))
    expect(events).toMatchObject([{ type: 'discovery-failed', error: { code: 'PEER_INVALID' } }])
    // Those that are reached make room for others.
    links.next(new Map([[10, { state: 'up', sinceMs: 0 }]]))
    run(3_000)
    expect(subject.value.size).toBe(1 + 129)
    subscription.unsubscribe()
  })
})

const toMap = (peers: readonly Peer[]): Peers => new Map(peers.map((peer) => [peer.pid, peer]))
