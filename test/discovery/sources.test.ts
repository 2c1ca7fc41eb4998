/** Sources of peers over a real node: what reaches its peers, and what its events say. */
import { BehaviorSubject, NEVER, Subject, defer, map, merge, of, throwError } from 'rxjs'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { dns, fixed, ipv4Pid, ordinalPid, seeds, steady, union } from '../../src/discovery.ts'
import type { ClusterNode } from '../../src/node/cluster-node.ts'
import type { Peer, Peers } from '../../src/common/model/peer.ts'
import { World, endpointOf } from '../node/world.ts'
import { collect } from '../node/collect.ts'
import { clusterErrorOf } from '../node/config/sample-configs.ts'
import { openNode } from '../../src/node/open-node.ts'
import { allowWarnings } from '../support/warnings.ts'

const peer = (pid: number, endpoint = endpointOf(pid)): Peer => ({ pid, endpoint })
const peers = (...list: readonly Peer[]): Peers => new Map(list.map((one) => [one.pid, one]))

let world: World
beforeEach(() => {
  world = new World()
})
afterEach(() => world.end())

function open(pid: number): ClusterNode {
  const ports = { environment: world.environment, transport: world.transport() }
  const config = { cluster: 'orders', endpoint: endpointOf(pid), insecure: true }
  const node = openNode(config, pid, ports)
  world.nodes.push(node)
  return node
}

describe('a node whose config names no peers', () => {
  it('starts without any, and has those of a source', () => {
    const [one, two] = [open(1), open(2)]
    expect(one.peers.value.size).toBe(0)
    for (const node of [one, two]) fixed([peer(1), peer(2)]).subscribe(node.peers)
    world.run(100)
    expect([...one.peers.value.keys(), ...two.peers.value.keys()]).toEqual([2, 1])
    expect(one.links.value.get(2)?.state).toBe('up')
  })

  it('has the peers that it can have, and reports the others once', () => {
    const one = open(1)
    const events = collect(one.events)
    const answers = new Subject<Peers>()
    answers.pipe(steady({ missing: 1, graceMs: 0 })).subscribe(one.peers)
    const wrong = peer(4, 'no address')
    answers.next(peers(peer(1), peer(2), peer(3, endpointOf(2)), wrong))
    answers.next(peers(peer(2), peer(5), wrong))
    expect([...one.peers.value.keys()]).toEqual([2, 5])
    expect(events.filter(({ type }) => type === 'discovery-failed')).toMatchObject([
      { error: { code: 'PEER_INVALID', issues: [{}, {}].map(() => expect.any(String)) } },
      { error: { issues: [expect.stringContaining('peers[4].endpoint: expected an endpoint')] } },
    ])
  })
})

describe('a source', () => {
  it('keeps a peer whose link is up, also behind other operators', () => {
    const [one, two] = [open(1), open(2)]
    const answers = new BehaviorSubject(peers(peer(2), peer(3)))
    const source = answers.pipe(steady({ missing: 1, graceMs: 0 }))
    source.pipe(map((found) => new Map([...found, [9, peer(9)]]))).subscribe(one.peers)
    fixed(peers(peer(1))).subscribe(two.peers)
    world.run(100)
    answers.next(peers(peer(4)))
    expect([...one.peers.value.keys()]).toEqual([4, 2, 9])
    void two.close()
    world.run(1_000)
    answers.next(peers(peer(4)))
    expect([...one.peers.value.keys()]).toEqual([4, 9])
  })

  it('moves a pid to its new address, and loses nothing that waits for it', () => {
    const one = open(1)
    const answers = new BehaviorSubject(peers(peer(2, endpointOf(20))))
    answers.pipe(steady()).subscribe(one.peers)
    one.outbox.next({ pid: 2, msg: 'waits' })
    world.run(100)
    const two = open(2)
    fixed([peer(1)]).subscribe(two.peers)
    const inbox = collect(two.inbox)
    answers.next(peers(peer(2)))
    world.run(5_000)
    expect(inbox.map(({ msg }) => msg)).toEqual(['waits'])
  })

  it('drops a peer whose address another pid has now', () => {
    const one = open(1)
    const answers = new BehaviorSubject(peers(peer(2), peer(3)))
    answers.pipe(steady()).subscribe(one.peers)
    answers.next(peers(peer(4, endpointOf(2))))
    expect([...one.peers.value.keys()]).toEqual([4, 3])
  })
})

it('seeds adds 128 peers of a member that are never reached, whatever it invents', () => {
  allowWarnings(/1000 of the peers/)
  const one = open(1)
  let invented = 0
  const next = (): [number, Peer] => {
    const pid = 10 + invented++
    return [pid, { pid, endpoint: `tcp://127.0.0.1:${1_000 + pid}` }]
  }
  const askMembers = () => defer(() => of(new Map(Array.from({ length: 1_000 }, next))))
  const asking = { askMembers, links: one.links, peers: one.peers }
  const { scheduler } = world.environment
  const found = collect(seeds(asking, ['inproc://a'], { scheduler, random: () => 0.5 }))
  world.run(60_000)
  expect([found.at(-1)?.size, invented > 5_000]).toEqual([128, true])
})

it('seeds reports nothing of a round that is cancelled before all have answered', () => {
  const one = open(1)
  const events = collect(one.events)
  const askMembers = ({ endpoint }: { endpoint: string }) =>
    endpoint === 'inproc://gone' ? throwError(() => new Error('no answer')) : NEVER
  const asking = { askMembers, links: one.links, peers: one.peers }
  const { scheduler } = world.environment
  seeds(asking, ['inproc://gone', 'inproc://slow'], { scheduler }).subscribe(one.peers).unsubscribe()
  expect(events.filter(({ type }) => type === 'discovery-failed')).toEqual([])
})

it.each([['tcp://a:7000'], [undefined], [[undefined]], [[7]]])('seeds refuses the endpoints %j', (endpoints) => {
  expect(clusterErrorOf(() => seeds(open(1), endpoints as never)).code).toBe('INVALID_ARGUMENT')
})

it('union takes the first of two that disagree, and reports both endpoints once', () => {
  const one = open(1)
  const events = collect(one.events)
  const second = new BehaviorSubject(peers(peer(2, endpointOf(20)), peer(3)))
  union(fixed([peer(2)]), second).subscribe(one.peers)
  second.next(peers(peer(2, endpointOf(20)), peer(4)))
  expect([...one.peers.value.values()]).toEqual([peer(2), peer(4)])
  expect(events.filter(({ type }) => type === 'pid-taken')).toEqual([
    {
      type: 'pid-taken',
      pid: 2,
      endpoints: [endpointOf(2), endpointOf(20)],
      detail: `several members claim pid 2: at ${endpointOf(2)} and at ${endpointOf(20)}`,
    },
  ])
})

it('two processes with one pid are reported, with both endpoints', () => {
  const one = open(1)
  const events = collect(one.events)
  one.addPeer(peer(2))
  open(2).addPeer(peer(1))
  world.run(100)
  const config = { cluster: 'orders', endpoint: endpointOf(20), insecure: true }
  const ports = { environment: world.environment, transport: world.transport() }
  const other = openNode(config, 2, ports)
  world.nodes.push(other)
  other.addPeer(peer(1))
  world.run(100)
  expect(events.filter(({ type }) => type === 'pid-taken')).toMatchObject([
    { pid: 2, endpoints: [endpointOf(2), endpointOf(20)] },
  ])
})

describe('dns', () => {
  it('takes the addresses of a name, and their last three numbers as pids', () => {
    allowWarnings(/fd00::1/)
    const one = open(1)
    const resolver = { srv: () => NEVER, addresses: () => of(['10.0.0.7', '10.0.1.2', 'fd00::1']) }
    const found = collect(dns('orders', { port: 7000, resolver }))
    expect([...(found[0]?.values() ?? [])]).toEqual([
      { pid: 7, endpoint: 'tcp://10.0.0.7:7000' },
      { pid: 258, endpoint: 'tcp://10.0.1.2:7000' },
    ])
    const pid = ({ host }: { readonly host: string }): number => (host === 'fd00::1' ? 9 : NaN)
    const events = collect(one.events)
    dns('orders', { port: 7000, resolver, pid }).subscribe(one.peers)
    expect([...one.peers.value.values()]).toEqual([{ pid: 9, endpoint: 'tcp://[fd00::1]:7000' }])
    expect(events).toMatchObject([
      { type: 'discovery-failed', error: { issues: [{}, {}].map(() => expect.any(String)) } },
    ])
  })

  it('keeps to one of those that claim a pid, in whatever order the server names them', () => {
    const one = open(1)
    const events = collect(one.events)
    const claiming = ['10.0.0.7', '11.0.0.7', '12.0.0.7']
    const addresses = () => {
      claiming.push(claiming.shift() as string)
      return of([...claiming])
    }
    const { scheduler } = world.environment
    const found = collect(one.peers)
    const resolver = { srv: () => NEVER, addresses }
    dns('orders', { port: 7000, everyMs: 100, resolver, scheduler }).subscribe(one.peers)
    world.run(2_000)
    expect(found.map((map) => map.get(7)?.endpoint)).toEqual([undefined, 'tcp://10.0.0.7:7000'])
    expect(events.filter(({ type }) => type === 'pid-taken')).toHaveLength(2)
  })

  it('refuses arguments that it cannot use', () => {
    expect(() => dns('orders', {})).toThrow('port: expected a number when srv is not set')
    expect(() => dns('tcp://orders', { port: 1 })).toThrow('expected a host name')
    expect(() => dns('orders', { srv: 'orders' })).toThrow('such as "_orders._tcp"')
    expect(() => union()).toThrow('sources: expected Observables of peers')
  })

  it('reports what the option pid throws', () => {
    const one = open(1)
    const events = collect(one.events)
    const resolver = { srv: () => NEVER, addresses: () => of(['10.0.0.7']) }
    const pid = (): number => {
      throw new Error('no such host')
    }
    dns('orders', { port: 7000, resolver, pid }).subscribe(one.peers)
    expect(events).toMatchObject([{ error: { message: expect.stringContaining('no such host') } }])
  })

  it('goes on after an error of the resolver, at once or later', () => {
    const one = open(1)
    const events = collect(one.events)
    let looked = 0
    const srv = () => {
      looked++
      if (looked === 1) throw new Error('queryBad')
      return looked === 2
        ? throwError(() => new Error('ESERVFAIL'))
        : of([{ name: 'a-1', port: 2 }])
    }
    const { scheduler } = world.environment
    const resolver = { srv, addresses: () => NEVER }
    dns('orders', { srv: '_x._tcp', everyMs: 100, resolver, scheduler }).subscribe(one.peers)
    world.run(1_000)
    expect([...one.peers.value.values()]).toEqual([{ pid: 2, endpoint: 'tcp://a-1:2' }])
    expect(events.filter(({ type }) => type === 'discovery-failed')).toMatchObject([
      { error: { code: 'DISCOVERY_FAILED' } },
    ])
  })
})

describe('seeds', () => {
  /** Subscribes to a source whose members always give one answer, which can be replaced. */
  function follow(node: ClusterNode, answer: Peers) {
    const members = { answer, asked: 0 }
    const askMembers = () =>
      defer(() => {
        members.asked++
        return of(members.answer)
      })
    const asking = { links: node.links, peers: node.peers, askMembers }
    const { scheduler } = world.environment
    seeds(asking, [endpointOf(9)], { scheduler, random: () => 0.5 }).subscribe(node.peers)
    return members
  }
  const pidsOf = (node: ClusterNode) => [...node.peers.value.keys()].toSorted()

  it('keep the peers that the node has admitted, which no answer names yet', () => {
    const one = open(1)
    one.addPeer(peer(3))
    const members = follow(one, peers(peer(2)))
    expect(pidsOf(one)).toEqual([2, 3])
    one.addPeer(peer(5))
    members.answer = peers(peer(2), peer(4))
    world.run(1_000)
    expect(pidsOf(one)).toEqual([2, 3, 4, 5])
  })

  it('do not move a peer back that has moved, where a member does not know that', () => {
    const [one, two] = [open(1), open(2)]
    two.addPeer(peer(1))
    const members = follow(one, peers(peer(2, endpointOf(20))))
    one.addPeer(peer(2))
    world.run(1_000)
    members.answer = peers(peer(2, endpointOf(20)), peer(4))
    world.run(10_000)
    expect([...one.peers.value.values()]).toEqual([peer(2), peer(4)])
    expect(one.links.value.get(2)?.state).toBe('up')
  })

  it('ask no more often where the node does not have a peer that all others name', () => {
    const one = open(1)
    const members = follow(one, peers(peer(2), peer(3)))
    one.removePeer(3)
    world.run(60_000)
    members.asked = 0
    world.run(60_000)
    // Two in each round: the seed, and 2, whose link is down.
    expect(members.asked).toBeLessThanOrEqual(2 * 24)
  })
})

describe('the pid of this process', () => {
  it.each([
    [{ POD_NAME: 'orders-0', HOSTNAME: 'x-5' }, 1],
    [{ HOSTNAME: 'orders-12' }, 13],
    [{ POD_INDEX: '4', POD_NAME: 'orders' }, 5],
  ])('is the ordinal of %o, plus 1', (variables, pid) => {
    expect(ordinalPid(variables)).toBe(pid)
  })

  it.each([[{ HOSTNAME: 'laptop' }], [{ POD_NAME: `a-${2 ** 31}` }], [{ POD_INDEX: 'x' }]])(
    'is refused for %o',
    (variables) => {
      const error = clusterErrorOf(() => ordinalPid(variables))
      expect([error.code, error.message]).toEqual([
        'DISCOVERY_FAILED',
        expect.stringContaining('set POD_NAME to a name such as orders-0'),
      ])
    },
  )

  it('is made of the last three numbers of an IPv4 address', () => {
    expect([ipv4Pid('10.1.2.3'), ipv4Pid('10.0.0.1')]).toEqual([66_051, 1])
    expect(clusterErrorOf(() => ipv4Pid('fd00::1')).message).toContain('set POD_IP')
    expect(clusterErrorOf(() => ipv4Pid({} as never)).message).toMatch(/^an object is not/)
  })
})

it('a source without a node warns of its failures, and does not end', () => {
  allowWarnings(/ENOTFOUND/)
  const seen = collect(merge(dns('orders', { srv: '', resolver: failing }), of('on')))
  expect(seen).toEqual(['on'])
})
const failing = { srv: () => throwError(() => new Error('ENOTFOUND')), addresses: () => NEVER }
