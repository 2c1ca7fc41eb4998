/** Instances come and go on a simulated bus. */
import { NEVER, interval, map, mergeMap, of, take } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { Hosts } from '../../../../src/common/ports/facilities/hosts.ts'
import { parseNote } from '../../../../src/discovery/joining/bus/notes.ts'
import { joinSettings } from '../../../../src/discovery/joining/join-options.ts'
import { internalsOf } from '../../../../src/node/node-internals.ts'
import { simulateAsync } from '../../../../src/testing.ts'
import { type BusDeployment, onBus } from './on-bus.ts'
import { Add, News, Shop, add, anything, record } from './shop.ts'

const topic = (index: number) => rx.defineTopic({ name: `topic-${index}`, value: anything })

it('starts alone after 3 s, and joins a running cluster at once', () =>
  onBus((bus) => {
    const [first, second] = bus.joinAll([1, 2])
    expect(first.tookMs).toBeCloseTo(3_000, -2)
    expect(second.tookMs).toBeLessThan(100)
    expect(bus.areOneCluster()).toBe(true)
    expect([...internalsOf(first.node).instance!.hosts.names()]).toEqual([[second.node.pid, 'pod-2']])
    expect([...first.warnings, ...second.warnings]).toEqual([])
  }))

it('tells two instances on one host apart by the ends of their pids', () => {
  const hosts = new Hosts()
  for (const pid of [1_000_000_017, 1_000_004_711]) hosts.name(pid, 'vm')
  expect([...hosts.names().values()]).toEqual(['vm#0017', 'vm#4711'])
})

it('draws another pid if the first is taken, but refuses the twin of a permanent member', () =>
  onBus((bus) => {
    const [first, second] = [1, 2].map((host) => bus.join(host, { draws: [0.5] } as object))
    expect(first!.node.pid).toBe(1_500_000_000)
    expect(second!.node.pid).not.toBe(1_500_000_000)
    expect(bus.areOneCluster()).toBe(true)
    expect(bus.joinAll([3, 4], { pid: 7 })[1].error?.code).toBe('ADDRESS_IN_USE')
  }))

it('keeps no peer and no subscription of the instances that a deploy has replaced', () =>
  onBus((bus, world) => {
    const shop = new Shop()
    const all = [...bus.joinAll([1, 2, 3], { main: shop.main })]
    world.run(3_000)
    const { subscriptions } = bus
    for (let host = 4; host < 10; host++) {
      all.push(bus.join(host, { main: shop.main }))
      world.run(1_500)
      add(all[0]!, 'a')
      world.run(500)
      expect(bus.close(all.shift()!)).toBeLessThan(1_000)
    }
    world.run(100)
    expect(bus.areOneCluster()).toBe(true)
    expect(all.map((one) => shop.totalOf(one))).toEqual([6, 6, 6])
    expect([shop.running.size, bus.subscriptions]).toEqual([1, subscriptions])
  }))

it('drops the records of a crashed member after 5 to 12 s, and the peer after its grace', () =>
  onBus((bus, world) => {
    const shop = new Shop()
    const [victim, other] = bus.joinAll([1, 2], { main: shop.main })
    const permanent = bus.join(3, { pid: 3 })
    world.run(5_000)
    bus.kill(victim)
    bus.kill(permanent)
    world.run(4_900)
    expect(shop.online.get(other)).toBe(2)
    world.run(7_200)
    expect([shop.online.get(other), shop.running.has(2), other.node.peers.value.size]).toEqual([1, true, 2])
    world.run(10_000)
    expect([...other.node.peers.value.keys()]).toEqual([3])
  }))

it('lets the replacement of a crashed instance complete its map within 2 s', () =>
  onBus((bus, world) => {
    const shop = new Shop()
    const [victim] = bus.joinAll([1, 2], { main: shop.main })
    world.run(5_000)
    // The others have not noticed the crash, and still name that member.
    bus.partition([2, 3])
    bus.kill(victim)
    const next = bus.start(3, { main: shop.main })
    world.run(5)
    world.heal()
    expect(world.runUntil(() => shop.maps.get(next)?.complete === true, 2_000)).toBe(true)
  }))

it('does not make a newcomer wait for a member that is draining', () =>
  onBus((bus, world) => {
    const [draining, caller] = bus.joinAll([1, 2], { closeTimeoutMs: 20_000 })
    record(draining, (node) => rx.handle(node, Add, () => NEVER, { offer: true }))
    record(caller, (node) => rx.request(node, rx.oneOf(), Add, 1, { timeoutMs: 60_000 }))
    world.run(1_000)
    draining.process.runAs(() => void draining.node.close())
    const newcomer = bus.join(3)
    expect(newcomer.tookMs).toBeLessThan(100)
    world.run(4_000)
    expect([...newcomer.node.peers.value.keys()]).toEqual([caller.node.pid])
  }))

it('does not bring back a peer that the application has removed', () =>
  onBus((bus, world) => {
    const [one, other] = bus.joinAll([1, 2])
    one.process.runAs(() => one.node.removePeer(other.node.pid))
    world.run(10_000)
    expect(one.node.peers.value.size).toBe(0)
  }))

it('lets a command join at once, and tells it if nobody is there', () =>
  onBus((bus, world) => {
    expect(bus.join(1, { isClient: true }).error?.code).toBe('NO_ANSWER')
    const member = bus.join(2)
    const command = bus.join(3, { isClient: true })
    expect(command.tookMs).toBeLessThan(100)
    bus.close(command)
    world.run(10)
    expect(member.node.peers.value.size).toBe(0)
  }))

it('says why it cannot join', () =>
  onBus((bus) => {
    const lonely = bus.join(1, { minPeers: 2 })
    expect(lonely.warnings).toEqual([expect.stringContaining('too few peers are connected (0 of 2)')])
    expect(lonely.error?.code).toBe('NOT_READY')
    bus.drops = (subject) => subject === 'm.all'
    expect(bus.join(2).error?.message).toContain('the NATS server is not responding')
  }))

it.each([
  [{ dns: 'shop.test' }, 'dns: cannot be used with nats'],
  [{ clusterSecret: 'secret' }, 'clusterSecret: cannot be used with nats'],
  [{ nats: { user: 'node-{pid}' } }, 'need the option pid'],
  [{ nats: { server: 'a' } }, 'nats.server'],
  [{ nats: 'nats://a' }, 'nats: expected an object'],
])('refuses %j', (options, message) => {
  expect(() => joinSettings({ cluster: 'shop', nats: {}, ...(options as object) })).toThrow(message)
})

it('accepts the empty options of unset variables', () => {
  expect(joinSettings({ cluster: 'shop', nats: {}, dns: '', seeds: [''], scheme: undefined }).nats).toEqual({})
})

it.each(['', 'null', '{}', '{"incarnation":1,"digest":{}}'])('takes %j for no note', (text) => {
  expect(parseNote(Buffer.from(text))).toBeUndefined()
})

it('sends one heartbeat per idle node every 3 s, and a PING per link every 45 s', () =>
  onBus((bus, world) => {
    bus.joinAll([1, 2, 3], { main: new Shop().main })
    world.run(20_000)
    bus.published.length = bus.frames = 0
    world.run(90_000)
    expect(bus.published.filter(({ subject }) => !/^m\.\d/.test(subject))).toHaveLength(3 * 30)
    // Each pair has two channels in both directions.
    expect(bus.frames).toBeLessThanOrEqual(2 * 12)
  }))

it('lets changes of definitions share heartbeats', () =>
  onBus((bus, world) => {
    const [one] = bus.joinAll([1, 2])
    bus.published.length = 0
    const ticks = interval(5).pipe(take(200))
    record(one, (node) => ticks.pipe(mergeMap((index) => rx.listen(node, topic(index)))))
    world.run(1_200)
    expect(bus.published.filter(({ host, subject }) => host === 1 && subject === 'm.all').length).toBeLessThan(13)
  }))

it('keeps any number of definitions out of its heartbeat', () =>
  onBus((bus, world) => {
    const [one] = bus.joinAll([1, 2])
    const listeners = Array.from({ length: 2_000 }, (_, index) => record(one, (node) => rx.listen(node, topic(index))))
    world.run(30_000)
    expect([listeners.filter(({ error }) => error), one.warnings, bus.areOneCluster()]).toEqual([[], [], true])
  }))

// The block begins at each step of the search and of the handshake that follows it.
it.each([0, 3, 5, 7, 9, 11, 13, 17, 21])('gives its first messages to a listener that is busy from %i ms on', (fromMs) =>
  onBus((bus, world) => {
    const [listener, sender] = bus.joinAll([1, 2])
    const heard = record(listener, (node) => rx.listen(node, News))
    world.run(5_500)
    record(sender, (node) => of(1, 2, 3).pipe(rx.publish(node, News, 'a')))
    world.run(fromMs)
    bus.block(listener, 3_000)
    bus.close(sender)
    world.run(4_000)
    expect(heard.values.map(({ msg }) => msg)).toEqual([1, 2, 3])
  }))

it('gives the first messages of a newcomer to a listener that is busy while it joins', () =>
  onBus((bus, world) => {
    const [listener] = bus.joinAll([1, 2])
    const heard = record(listener, (node) => rx.listen(node, News))
    world.run(1_000)
    bus.block(listener, 3_000)
    bus.join(3, { main: (node) => rx.publishOne(node, News, 'a', 1) })
    world.run(4_000)
    expect(heard.values).toHaveLength(1)
  }))

it('holds a first call for a frozen provider for a second', () =>
  onBus((bus, world) => {
    const [frozen] = bus.joinAll([1, 2], { main: new Shop().main })
    const caller = bus.join(3)
    world.run(2_000)
    bus.block(frozen, 7_000)
    const plain = record(caller, (node) => rx.request(node, rx.oneOf(), Add, 'a'))
    world.run(1_100)
    expect(plain.values).toMatchObject([{ msg: 2 }])
  }))

it('stops waiting for the offer of a member whose link stays down', () =>
  onBus((bus, world) => {
    const [victim] = bus.joinAll([1, 2], { main: new Shop().main })
    const caller = bus.join(3)
    world.run(2_000)
    bus.kill(victim)
    const call = add(caller, 'a')
    world.run(3_500)
    expect(call.values).toMatchObject([{ msg: 2 }])
  }))

it('shares the first retained write of a handler no later than its reply', () =>
  onBus((bus, world) => {
    const shop = new Shop()
    const [caller, owner] = bus.joinAll([1, 2], { main: shop.main })
    world.run(2_000)
    const call = record(caller, (node) => rx.request(node, owner.node.pid, Add, 'a'))
    world.run(10)
    expect([call.values.length, shop.totalOf(caller)]).toEqual([1, 1])
  }))

it('joins in a simulation, and keeps its maxStallMs', async () => {
  const nodes: rx.ClusterNode[] = []
  const protocol = async () => void nodes.push(await rx.joinCluster({ cluster: 'shop', nats: {}, maxStallMs: 60_000 }))
  await simulateAsync({ peers: 2, protocol }, async (world) => {
    await world.sleep(5_000)
    expect(nodes.map((node) => [node.peers.value.size, internalsOf(node).limits.maxStallMs])).toEqual([[1, 60_000], [1, 60_000]])
  })
})

it('ends its shared subscriptions a round trip before its connection may close', () =>
  onBus((bus, world) => {
    const [one] = bus.joinAll([1, 2], { main: new Shop().main })
    world.run(2_000)
    bus.close(one)
    world.run(10)
    const lastMs = Math.max(...bus.unsubscribedMs.values())
    expect([...bus.unsubscribedMs].filter(([, atMs]) => atMs === lastMs)).toEqual([[`m.${one.node.pid}`, lastMs]])
  }))

it('sends its first messages to the other listeners at once, and tells a late one what had no room', () =>
  onBus((bus, world) => {
    const all = bus.joinAll([1, 2, 3], { bufBytes: 2 ** 20, maxMessageBytes: 2 ** 18 })
    const gaps: unknown[] = []
    const heard = all.map((one) => record(one, (node) => rx.listen(node, News, '>', { missed: (gap) => gaps.push(gap) })))
    world.run(1_000)
    bus.block(all[0], 2_500)
    const texts = interval(50).pipe(take(20), map(() => 'x'.repeat(100_000)))
    record(all[2], (node) => texts.pipe(rx.publish(node, News, 'a')))
    world.run(1_100)
    expect(heard.map(({ values }) => values.length)).toEqual([0, 20, 20])
    world.run(5_000)
    expect(heard.map(({ values }) => values.length)).toEqual([13, 20, 20])
    expect(gaps).toMatchObject([{ count: 7 }])
  }))

it('moves the keys of a crashed member on all instances at the same time', () =>
  onBus((bus, world) => {
    const shop = new Shop()
    const [victim, ...others] = [1, 2, 3, 4].map((host) => (world.run(300), bus.join(host, { main: shop.main })))
    world.run(5_000)
    bus.kill(victim!)
    world.runUntil(() => others.some((one) => shop.online.get(one) === 3), 11_100)
    world.run(5)
    expect(others.map((one) => shop.online.get(one))).toEqual([3, 3, 3])
  }))

describe('beside a member of the previous release', () => {
  function asOlder(bus: BusDeployment, host: number) {
    bus.rewrite = (bytes, from) => (from === host ? Buffer.from(`${bytes}`.replace(/"version":\d+,/, '')) : bytes)
  }

  it('an instance is refused, with the upgrade step', () =>
    onBus((bus, world) => {
      const older = bus.join(1)
      asOlder(bus, 1)
      const newer = bus.start(2)
      world.run(200)
      expect(newer.error).toMatchObject({
        code: 'NOT_ADMITTED',
        message: expect.stringContaining(`node ${older.node.pid} of an older release is running: stop all nodes`),
      })
    }))

  it('a command joins', () =>
    onBus((bus) => {
      bus.join(1)
      asOlder(bus, 1)
      expect(bus.join(2, { isClient: true }).node.peers.value.size).toBe(1)
    }))

  it('an instance joins if that member is only a command', () =>
    onBus((bus) => {
      bus.join(1)
      bus.join(2, { isClient: true })
      asOlder(bus, 2)
      expect(bus.join(3).error).toBeUndefined()
    }))
})
