import { of } from 'rxjs'
import { expect, it } from 'vitest'
import { dns, seeds } from '../../src/discovery.ts'
import { health } from '../../src/index.ts'
import { type Protocol, simulate } from '../../src/testing.ts'

const records = [1, 2, 3, 4].map((pid) => ({ name: `node-${pid}`, port: 7000 }))
const resolver = { srv: () => of(records), addresses: () => of([]) }
const SOURCES: Record<string, Protocol> = {
  dns: (node, { scheduler, random }) =>
    dns('a', {
      srv: '',
      pid: ({ host }) => Number(host.slice(5)),
      resolver,
      scheduler,
      random,
    }).subscribe(node.peers),
  seeds: (node, { scheduler, random }) =>
    seeds(node, ['tcp://node-1:7000'], { scheduler, random }).subscribe(node.peers),
}

it('marks the link to a peer that has closed, until the peer is back', () =>
  simulate({ peers: 3, connected: true }, (world) => {
    const goodbyes = () => [...world.node(1).links.value.values()].map(({ goodbye }) => goodbye)
    world.as(2, (node) => void node.close())
    world.crash(3)
    world.run(10_000)
    expect(goodbyes()).toEqual([true, undefined])
    expect(health(world.node(1))).toMatchObject({ ready: false, peers: 2 })
    world.restart(2)
    world.run(100)
    world.crash(2)
    world.run(100)
    expect(goodbyes()).toEqual([undefined, undefined])
  }))

it.each(['dns', 'seeds'])('keeps a closed peer of %s, which health does not count', (source) =>
  simulate(
    { peers: 4, peersOf: () => [], admit: () => 'add', protocol: SOURCES[source] },
    (world) => {
      world.run(5_000)
      for (const pid of [3, 4]) world.as(pid, (node) => void node.close())
      world.run(20_000)
      for (const node of [world.node(1), world.node(2)]) {
        expect([node.peers.value.size, health(node)]).toMatchObject([3, { ready: true, peers: 1 }])
      }
      world.crash(2)
      world.run(100)
      expect(health(world.node(1))).toMatchObject({ ready: false, peers: 1 })
    },
  ),
)

it('does not hand on a peer that has left to a node that starts later', () =>
  simulate(
    { peers: 4, peersOf: () => [], admit: () => 'add', protocol: SOURCES['seeds'] },
    (world) => {
      world.run(5_000)
      for (const pid of [2, 3, 4]) world.as(pid, (node) => void node.close())
      world.run(100)
      world.restart(4)
      world.run(10_000)
      expect([...world.node(4).peers.value.keys()]).toEqual([1])
      expect(health(world.node(4)).ready).toBe(true)
    },
  ))
