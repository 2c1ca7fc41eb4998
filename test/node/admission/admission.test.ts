/** Nodes that ask for the members: who is answered, who becomes a peer, and who learns nothing. */
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import type { Admit } from '../../../src/common/model/admission.ts'
import type { ClusterNode } from '../../../src/node/cluster-node.ts'
import type { Peer, Peers } from '../../../src/common/model/peer.ts'
import type { PeersSubject } from '../../../src/node/peers-subject.ts'
import type { Pid } from '../../../src/common/model/pid.ts'
import { Admissions } from '../../../src/node/admission/admissions.ts'
import { PeerChoice } from '../../../src/node/config/check-peers.ts'
import { Subject } from 'rxjs'
import { nodeConfig } from '../../../src/node/config/node-config.ts'
import { World, endpointOf } from '../world.ts'
import { collect } from '../collect.ts'
import { formatKey } from '../../../src/common/keys/key-text.ts'
import { generateClusterSecret } from '../../../src/common/keys/cluster-secret.ts'
import { generateKeyPair } from '../../../src/common/keys/x25519.ts'
import { openNode } from '../../../src/node/open-node.ts'

const pairs = Array.from({ length: 6 }, generateKeyPair)
const publicKey = (pid: Pid): string => formatKey(pairs[pid]!.publicKey)
const clusterSecret = generateClusterSecret()
/** How nodes prove who they are. */
const securities = {
  'without keys': { options: () => ({ insecure: true }), peerOf: (pid: Pid) => plain(pid) },
  'with the secret of the cluster': {
    options: () => ({ clusterSecret }),
    peerOf: (pid: Pid) => plain(pid),
  },
  'with a key per node': {
    options: (pid: Pid) => ({ secretKey: formatKey(pairs[pid]!.secretKey) }),
    peerOf: (pid: Pid) => ({ ...plain(pid), publicKey: publicKey(pid) }),
  },
}

function plain(pid: Pid): Peer {
  return { pid, endpoint: endpointOf(pid) }
}

describe.each(Object.entries(securities))('a node that asks %s', (_, { options, peerOf }) => {
  let world: World
  beforeEach(() => {
    world = new World()
  })
  afterEach(() => world.end())

  function open(pid: Pid, peers: readonly Pid[], admit?: Admit): ClusterNode {
    const { environment } = world
    const members = [pid, ...peers].map(peerOf)
    const ports = { environment, transport: world.transport(), admit }
    const node = openNode({ cluster: 'seeds', peers: members }, pid, { ...options(pid), ...ports })
    world.nodes.push(node)
    return node
  }

  /** Asks the seed, and returns what came: the pids of the members, or the code of the error. */
  function ask(node: ClusterNode, endpoint = endpointOf(1)): unknown[] {
    const results: unknown[] = []
    node.askMembers({ ...peerOf(1), endpoint }).subscribe({
      next: (peers: Peers) => results.push([...peers.keys()]),
      error: ({ code }: { readonly code: string }) => results.push(code),
      complete: () => results.push('completed'),
    })
    world.run(1_000)
    return results
  }

  it('is refused by default, and learns nothing', () => {
    const seed = open(1, [2])
    const refusals = collect(seed.events)
    const three = open(3, [])
    expect(ask(three)).toEqual(['NOT_ADMITTED'])
    expect(seed.peers.value.has(3)).toBe(false)
    expect(refusals.filter(({ type }) => type === 'admit-failed')).toEqual([])
  })

  it('is answered where it is a peer', () => {
    open(1, [2, 3])
    expect(ask(open(3, []))).toEqual([[1, 2], 'completed'])
  })

  it('becomes a peer, or only gets the members, as the seed says', () => {
    const asked: Peer[] = []
    const seed = open(1, [2], (peer) => {
      asked.push(peer)
      return peer.pid === 3 ? 'add' : 'list'
    })
    const [three, four] = [open(3, []), open(4, [])]
    three.askMembers(peerOf(1)).subscribe(three.peers)
    world.run(1_000)
    expect(ask(four)).toEqual([[1, 2, 3], 'completed'])
    expect(asked).toEqual([peerOf(3), peerOf(4)])
    expect([...seed.peers.value]).toEqual([2, 3].map((pid) => [pid, peerOf(pid)]))
    expect([...three.peers.value]).toEqual([1, 2].map((pid) => [pid, peerOf(pid)]))
    expect([three.links.value.get(1)?.state, seed.links.value.get(3)?.state]).toEqual(['up', 'up'])
  })

  it('is refused by an option that throws, or that returns a promise; both are events', () => {
    const seed = open(1, [], ({ pid }) => {
      if (pid === 3) throw new Error('no database')
      return Promise.reject(new Error('too late')) as never
    })
    const events = collect(seed.events)
    expect([ask(open(3, [])), ask(open(4, []))]).toEqual([['NOT_ADMITTED'], ['NOT_ADMITTED']])
    expect(events.filter(({ type }) => type === 'admit-failed')).toMatchObject([
      { pid: 3, detail: 'the admit callback failed for node 3: Error: no database' },
      { pid: 4, detail: expect.stringMatching(/got a promise$/) },
    ])
    expect(seed.peers.value.size).toBe(0)
  })

  it('does not come back by itself once it was removed, until it is added again', () => {
    const seed = open(1, [], () => 'add')
    const three = open(3, [])
    expect(ask(three)).toEqual([[1], 'completed'])
    seed.removePeer(3)
    expect(ask(three)).toEqual(['NOT_ADMITTED'])
    seed.peers.next(new Map([[3, peerOf(3)]]))
    expect(ask(three)).toEqual([[1], 'completed'])
    // A list without it is no removal by name: it may come back.
    seed.peers.next(new Map())
    expect(ask(three)).toEqual([[1], 'completed'])
    expect([...seed.peers.value.keys()]).toEqual([3])
  })

  it('moves its link where it has another address', () => {
    const moved: Peer[] = []
    const seed = open(1, [3], (peer) => {
      moved.push(peer)
      return 'add'
    })
    const { environment } = world
    const self = { ...peerOf(3), endpoint: endpointOf(30) }
    const ports = { environment, transport: world.transport() }
    const three = openNode({ cluster: 'seeds', peers: [self] }, 3, { ...options(3), ...ports })
    world.nodes.push(three)
    three.askMembers(peerOf(1)).subscribe(three.peers)
    world.run(3_000)
    expect(moved).toEqual([self])
    expect(seed.links.value.get(3)?.state).toBe('up')
  })

  it('gets no answer where nothing listens', () => {
    expect(ask(open(3, []), endpointOf(9))).toEqual(['NO_ANSWER'])
  })

  it('is answered once in a while', () => {
    open(1, [3])
    const three = open(3, [])
    const answers: Peers[] = []
    for (let asked = 0; asked < 100; asked++) {
      three
        .askMembers(peerOf(1))
        .subscribe({ next: (peers) => answers.push(peers), error: () => 0 })
    }
    world.run(200)
    expect(answers).toHaveLength(8)
    world.run(6_000)
    expect(ask(three)).toEqual([[1], 'completed'])
  })

  it('ends with its node', () => {
    open(1, [3])
    const three = open(3, [])
    const results: unknown[] = []
    // More requests than are answered in a second.
    for (let asked = 0; asked < 9; asked++) {
      const error = ({ code }: { readonly code: string }): unknown => results.push(code)
      three.askMembers(peerOf(1)).subscribe({ next: () => results.push('answered'), error })
    }
    world.run(100)
    void three.close()
    world.run(1_000)
    expect(results).toEqual([...Array(8).fill('answered'), 'CLOSED'])
  })
})

it('non-members that ask without end, with its pid too, keep no node out that may join', () => {
  const world = new World()
  const node = world.open(1, [1])
  const admissions = new Admissions({
    config: nodeConfig(world.config(1, [1]), 1),
    admit: ({ endpoint }) => (endpoint === endpointOf(3) ? 'add' : 'refuse'),
    peers: node.peers as PeersSubject,
    links: node.links,
    events: new Subject(),
    monotonicMs: () => 0,
    isClosing: () => false,
  })
  const ask = (pid: Pid, endpoint: string) => admissions.answer({ pid, endpoint, publicKeys: [] })
  for (let pid = 3; pid < 300; pid++)
    expect(ask(pid, endpointOf(2))).toContain(`refused node ${pid}`)
  for (let asked = 0; asked < 9; asked++) ask(3, endpointOf(2))
  expect(ask(3, endpointOf(3))).toMatchObject([{ pid: 1 }, { pid: 3 }])
  world.end()
})

describe('askMembers', () => {
  let world: World
  beforeEach(() => {
    world = new World()
  })
  afterEach(() => world.end())

  function open(self: Peer, options: object, peers: readonly Peer[] = []): ClusterNode {
    const ports = { environment: world.environment, transport: world.transport() }
    const config = { cluster: 'seeds', peers: [self, ...peers] }
    const node = openNode(config, self.pid, { ...ports, ...options })
    world.nodes.push(node)
    return node
  }

  it('keeps the keys of present peers, which a member gone bad would replace', () => {
    const withKey = (pid: Pid, key = pid): Peer => ({ ...plain(pid), publicKey: publicKey(key) })
    const secretOf = (pid: Pid) => ({ secretKey: formatKey(pairs[pid]!.secretKey) })
    open(withKey(1), secretOf(1), [withKey(2, 5), withKey(3), withKey(4)])
    const three = open(withKey(3), secretOf(3), [withKey(1), withKey(2)])
    const answers = collect(three.askMembers(withKey(1)))
    world.run(100)
    expect([...(answers[0]?.values() ?? [])]).toEqual([withKey(1), withKey(2), withKey(4)])
  })

  it('leaves out who has the address or the key of a present peer, which would push it out', () => {
    const withKey = (pid: Pid, key = pid): Peer => ({ ...plain(pid), publicKey: publicKey(key) })
    const secretOf = (pid: Pid) => ({ secretKey: formatKey(pairs[pid]!.secretKey) })
    const [atTwo, keyOfFour] = [{ ...withKey(5), endpoint: endpointOf(2) }, withKey(0, 4)]
    open(withKey(1), secretOf(1), [withKey(3), atTwo, keyOfFour])
    const three = open(withKey(3), secretOf(3), [withKey(1), withKey(2), withKey(4)])
    const answers = collect(three.askMembers(withKey(1)))
    world.run(100)
    expect([...(answers[0]?.keys() ?? [])]).toEqual([1])
  })

  it('checks the members of a long answer little by little', () => {
    const others = Array.from({ length: 300 }, (_, index) => plain(index + 10))
    open(plain(1), { insecure: true }, [plain(3), ...others])
    const three = open(plain(3), { insecure: true }, [plain(1)])
    const add = vi.spyOn(PeerChoice.prototype, 'add')
    const answers = collect(three.askMembers(plain(1)))
    world.run(100)
    expect(answers[0]?.size).toBe(301)
    expect(Math.max(...add.mock.calls.map(([some]) => [...some].length))).toBeLessThan(200)
    add.mockRestore()
  })

  it('refuses seeds that the node cannot connect to', () => {
    const keyed = { secretKey: formatKey(pairs[3]!.secretKey) }
    const three = open({ ...plain(3), publicKey: publicKey(3) }, keyed)
    const insecure = open(plain(4), {})
    const ask = (node: ClusterNode, seed: object) => () => node.askMembers(seed as never)
    expect(ask(three, plain(1))).toThrow('seed.publicKey: expected a public key')
    expect(ask(three, { endpoint: 'tcp://seed' })).toThrow('seed.endpoint: expected an endpoint')
    expect(ask(insecure, { endpoint: endpointOf(4) })).not.toThrow()
    expect(ask(insecure, { endpoint: 'tcp://10.0.0.1:7000' })).toThrow('this node has no keys')
    expect(ask(insecure, undefined as never)).toThrow('seed: expected { endpoint }, got undefined')
  })

  it('is answered for others only where they are proven, or it is said that they need not be', () => {
    const admit: Admit = () => 'add'
    expect(() => open(plain(1), { admit })).toThrow('but it has no keys')
    expect(() => open(plain(1), { admit: 'add' })).toThrow('admit: expected a function, got "add"')
    expect(() => open(plain(1), { admit, clusterSecret })).not.toThrow()
  })
})
