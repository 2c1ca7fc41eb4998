/** Instances on a simulated bus whose server is away, for all of them or for some. */
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import type { Replica } from '../deployment.ts'
import { type BusDeployment, onBus } from './on-bus.ts'
import { Add, KEYS, News, Shop, add, record } from './shop.ts'

/** The first instance runs the job, and the others queue in their order. */
function open(bus: BusDeployment, count: number) {
  const shop = new Shop()
  const all = Array.from({ length: count }, (_, index) => {
    const replica = bus.join(index + 1, { main: shop.main })
    bus.world.run(1_700)
    return replica
  })
  return { shop, all }
}

function load(bus: BusDeployment, callers: Replica[], ms: number) {
  return Array.from({ length: ms / 50 }, (_, index) => {
    bus.world.run(50)
    return add(callers[index % callers.length]!, KEYS[index % 11]!)
  })
}

const totalsOf = (shop: Shop, bus: BusDeployment) => new Set([...bus.replicas].map((one) => shop.totalOf(one)))
const confirmed = (calls: { values: unknown[] }[]) => calls.filter(({ values }) => values.length > 0).length

describe.each(['down', 'hanging'] as const)('while the server is %s', { tags: 'slow' }, (how) => {
  it('jobs, keys and presence stay, also if the clients return one by one', () =>
    onBus((bus, world) => {
      const { shop, all } = open(bus, 4)
      bus.cut(how, ...all)
      const calls = load(bus, all, 40_000)
      expect([...shop.online.values()]).toEqual([4, 4, 4, 4])
      for (const one of all.toReversed()) {
        bus.reconnect(one)
        calls.push(...load(bus, all, 3_000))
      }
      world.run(15_000)
      expect([shop.starts, bus.areOneCluster()]).toEqual([[1], true])
      for (const one of all) expect(shop.totalOf(one)).toBeGreaterThanOrEqual(confirmed(calls))
      const owners = calls.flatMap(({ values }, index) =>
        index < 800 ? values.map(({ msg }) => `${index % 11} ${msg}`) : [],
      )
      expect(new Set(owners).size).toBe(11)
    }))

  it('an instance serves its own first calls, and the errors of the others name NATS', () =>
    onBus((bus, world) => {
      const { all } = open(bus, 2)
      const [one, other, gateway] = [all[0]!, all[1]!, bus.join(3)]
      bus.cut(how, one, other, gateway)
      const calls = KEYS.map((key) => add(one, key))
      const hopeless = [
        add(gateway, 'a'),
        record(gateway, (node) => rx.request(node, rx.oneOf(), Add, 'a')),
        record(one, (node) => rx.request(node, other.node.pid, Add, 'a')),
      ]
      world.run(20_000)
      const failed = calls.filter(({ error }) => error)
      expect(Math.min(confirmed(calls), failed.length)).toBeGreaterThan(5)
      expect(hopeless.map(({ error }) => error?.code)).toEqual(['REQUEST_TIMEOUT', 'NOT_SERVED', 'REQUEST_TIMEOUT'])
      for (const { error } of [...failed, ...hopeless]) expect(error?.message).toContain('NATS')
    }))

  it('calls without a key go to the own instance', () =>
    onBus((bus, world) => {
      const { all } = open(bus, 4)
      bus.cut(how, ...all)
      world.run(3_100)
      const calls = KEYS.map((key) => record(all[0]!, (node) => rx.request(node, rx.oneOf(), Add, key)))
      world.run(100)
      expect(confirmed(calls)).toBe(KEYS.length)
    }))

  it('a new job waits, and then starts on one instance', () =>
    onBus((bus, world) => {
      const [{ all }, late] = [open(bus, 3), new Shop()]
      bus.cut(how, ...all)
      for (const one of all) record(one, (node) => late.job(node, one.host, 'late'))
      world.run(30_000)
      expect(late.starts).toEqual([])
      for (const one of all) {
        bus.reconnect(one)
        world.run(1_200)
      }
      world.run(5_000)
      expect(late.starts).toHaveLength(1)
    }))

  it('the first messages of a topic wait', () =>
    onBus((bus, world) => {
      const [listener, sender] = bus.joinAll([1, 2])
      const heard = record(listener, (node) => rx.listen(node, News))
      world.run(1_000)
      bus.cut(how, listener, sender)
      sender.process.runAs(() => rx.publishOne(sender.node, News, 'a', 1))
      world.run(30_000)
      bus.reconnect(listener, sender)
      world.run(6_000)
      expect(heard.values).toHaveLength(1)
    }))

  it('for some clients, these start no job that runs elsewhere', () =>
    onBus((bus, world) => {
      const { shop, all } = open(bus, 4)
      bus.cut(how, all[0]!, all[1]!)
      world.run(14_000)
      for (const one of [all[1]!, all[0]!]) {
        bus.reconnect(one)
        world.run(8_000)
      }
      expect([shop.starts, [...shop.running], bus.areOneCluster()]).toEqual([[1, 3], [1], true])
    }))
})

describe.each(['down', 'hanging', 'frozen'] as const)('an instance that was %s alone', { tags: 'slow' }, (how) => {
  it.each([7_000, 12_000, 14_000, 40_000])('for %i ms gets its keys back, and ends with the same values', (awayMs) =>
    onBus((bus, world) => {
      const { shop, all } = open(bus, 4)
      const [victim, leaver, ...others] = all as [Replica, Replica, ...Replica[]]
      const calls = load(bus, others, 2_000)
      world.run(100)
      if (how === 'frozen') bus.block(victim, awayMs)
      else bus.cut(how, victim)
      if (awayMs > 20_000) {
        world.run(22_000)
        bus.close(leaver)
      }
      calls.push(...load(bus, others, awayMs > 20_000 ? 18_000 : awayMs))
      if (how !== 'frozen') bus.reconnect(victim)
      calls.push(...load(bus, others, 10_000))
      world.run(15_000)
      expect([shop.running.size, bus.areOneCluster(), totalsOf(shop, bus).size]).toEqual([1, true, 1])
      expect(calls.slice(-22).map(({ values }) => values[0]?.msg)).toContain(victim.host)
    }))
})

it('checks the links to a member that has reconnected', () =>
  onBus((bus, world) => {
    const [, other] = bus.joinAll([1, 2])
    world.run(10_000)
    bus.frames = 0
    bus.reconnect(other)
    world.run(4_000)
    expect(bus.frames).toBeGreaterThan(0)
  }))

it('serves the first instance that returns from an outage, without waiting for the others', () =>
  onBus((bus, world) => {
    const { all } = open(bus, 4)
    const [one, other] = all as [Replica, Replica]
    const probes = KEYS.map((key) => add(one, key))
    world.run(1_000)
    bus.cut('down', ...all)
    world.run(30_000)
    bus.reconnect(one, other)
    world.runUntil(() => one.node.links.value.get(other.node.pid)?.state === 'up', 5_000)
    const call = add(one, KEYS[probes.findIndex(({ values }) => values[0]?.msg === other.host)]!)
    world.run(300)
    expect(call.values).toHaveLength(1)
  }))

it.each([25_000, 26_100])('ends with the same values and one job when two sides meet after %i ms', { tags: 'slow' }, (ms) =>
  onBus((bus, world) => {
    const { shop, all } = open(bus, 4)
    bus.split([1, 2])
    world.run(ms)
    load(bus, all.slice(2), 2_000)
    bus.split([])
    load(bus, all.slice(2), 10_000)
    world.run(10_000)
    expect([shop.running.size, bus.areOneCluster(), totalsOf(shop, bus).size]).toEqual([1, true, 1])
  }))

it.each(['kill', 'close'] as const)('spreads a write that only one instance had got before its writer\'s %s', { tags: 'slow' }, (end) =>
  onBus((bus, world) => {
    const { shop, all } = open(bus, 3)
    const [writer, , behind] = all as [Replica, Replica, Replica]
    bus.cut('down', behind)
    world.run(100)
    record(writer, (node) => rx.request(node, node.pid, Add, 'a'))
    world.run(100)
    bus[end](writer)
    bus.reconnect(behind)
    world.run(15_000)
    expect(shop.totalOf(behind)).toBe(1)
  }))

it.each(['down', 'hanging'] as const)('gives an instance the values of the successors of all its peers (%s)', { tags: 'slow' }, (how) =>
  onBus((bus, world) => {
    const { shop, all } = open(bus, 3)
    const [victim, ...others] = all as [Replica, ...Replica[]]
    bus.cut(how, victim)
    world.run(15_000)
    const successors = [4, 5].map((host) => bus.join(host, { main: shop.main }))
    world.run(2_000)
    for (const one of others) one.process.runAs(() => void one.node.close())
    world.run(15_000)
    const calls = load(bus, successors, 2_000)
    bus.reconnect(victim)
    world.run(25_000)
    expect([confirmed(calls), shop.totalOf(victim), shop.maps.get(victim)!.complete]).toEqual([40, 40, true])
  }),
)

it('keeps a job in place if a newcomer joins while the instances return from an outage', () =>
  onBus((bus, world) => {
    const { shop, all } = open(bus, 3)
    const [owner, next, first] = all as [Replica, Replica, Replica]
    bus.cut('down', ...all)
    world.run(30_000)
    bus.reconnect(first)
    bus.join(4)
    bus.reconnect(next)
    world.run(5_000)
    bus.reconnect(owner)
    world.run(15_000)
    expect(shop.starts).toEqual([1])
  }))

it('keeps the keys in place if a newcomer is the first to connect after an outage', () =>
  onBus((bus, world) => {
    const { shop, all } = open(bus, 4)
    const calls = load(bus, all, 1_000)
    world.run(500)
    bus.cut('down', ...all)
    world.run(20_000)
    bus.join(9)
    world.run(1_000)
    for (const one of all.toReversed()) {
      bus.reconnect(one)
      calls.push(...load(bus, all, 1_000))
    }
    world.run(20_000)
    expect([confirmed(calls), shop.totalOf(all[0]!)]).toEqual([calls.length, calls.length])
  }))

it.each([
  ['down', 17_000],
  ['hanging', 19_000],
  ['down', 40_000],
] as const)('sends the calls of an instance that returns from being %s for %i ms to their owners', (how, ms) =>
  onBus((bus, world) => {
    const [victim] = open(bus, 3).all as [Replica]
    const ask = (key: string) => record(victim, (node) => rx.request(node, rx.oneOf({ key }), Add, key, { timeoutMs: 30_000 }))
    const before = KEYS.map(ask)
    world.run(1_000)
    bus.cut(how, victim)
    world.run(ms)
    const rounds = [KEYS.map(ask)]
    bus.reconnect(victim)
    for (let round = 0; round < 40; round++) {
      rounds.push(KEYS.map(ask))
      world.run(3)
    }
    world.run(15_000)
    const ownersOf = (calls: typeof before) => calls.map(({ values, error }) => values[0]?.msg ?? error?.message)
    for (const calls of rounds) expect(ownersOf(calls)).toEqual(ownersOf(before))
  }),
)
