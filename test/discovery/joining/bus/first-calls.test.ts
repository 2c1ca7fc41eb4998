/** When the first calls of an instance leave, and what they must not pass or miss. */
import { type Observable, map, merge, of, switchMap, timer } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { ownerOfKey } from '../../../../src/services/flow/streams/calling/key-owner.ts'
import type { SimWorld } from '../../../../src/testing/simulation/sim-world.ts'
import type { Replica } from '../deployment.ts'
import { type BusDeployment, onBus } from './on-bus.ts'
import { KEYS, News, anything, record } from './shop.ts'

const service = (name: string) => rx.defineRequest({ name, request: anything, reply: anything })
const [Price, Stock, Order] = [service('price'), service('stock'), service('order')]
const Feed = rx.defineStream({ name: 'feed', request: anything, value: anything })
type Service = typeof Price

/** What the providers have been given, in order. */
let arrivals: unknown[] = []

function offer(node: rx.ClusterNode, definition: Service) {
  const reply = ({ msg }: { msg: unknown }) => (arrivals.push(msg), node.pid)
  return rx.handle(node, definition, reply, { offer: true })
}

function call(node: rx.ClusterNode, definition: Service, msg: unknown = 0, key?: string) {
  return rx.request(node, rx.oneOf({ key }), definition, msg).pipe(map((reply) => reply.msg))
}

const burst = (node: rx.ClusterNode, definition: Service) =>
  merge(...Array.from({ length: 6 }, () => call(node, definition)))

function provide(node: rx.ClusterNode) {
  offer(node, Price).subscribe()
  offer(node, Stock).subscribe()
}

/** Runs with providers of `Price` and `Stock` that have been up for a while. */
function besideProviders(
  count: number,
  body: (providers: Replica[], bus: BusDeployment, world: SimWorld) => void,
) {
  onBus((bus, world) => {
    arrivals = []
    const providers = Array.from({ length: count }, (_, at) => bus.join(at + 1, { main: provide }))
    world.run(1_000)
    body(providers, bus, world)
  })
}

/** Returns how long it takes until the first value. */
function msUntil(
  world: SimWorld,
  from: Replica,
  source: (node: rx.ClusterNode) => Observable<unknown>,
) {
  const startMs = world.nowMs
  const { values } = record(from, source)
  expect(world.runUntil(() => values.length > 0, 5_000)).toBe(true)
  return world.nowMs - startMs
}

describe('beside running members', () => {
  it.each([undefined, 'a key'])(
    'each first call of a new instance leaves at once (key: %s)',
    (key) =>
      besideProviders(2, (_, bus, world) => {
        const caller = bus.join(9, { main: (node) => offer(node, Order).subscribe() })
        for (const definition of [Price, Stock])
          expect(msUntil(world, caller, (node) => call(node, definition, 0, key))).toBeLessThan(40)
      }),
  )

  it('a first burst waits for a busy provider, and spreads', () =>
    besideProviders(2, ([quick, busy], bus, world) => {
      const caller = bus.join(9)
      bus.block(busy!, 120)
      const { values } = record(caller, (node) => burst(node, Price))
      world.run(170)
      for (const { node } of [quick!, busy!])
        expect(values.filter((pid) => pid === node.pid)).toHaveLength(3)
    }))

  it('a first call by key reaches its busy owner', () =>
    besideProviders(2, (providers, bus, world) => {
      const pids = providers.map(({ node }) => node.pid)
      const caller = bus.join(9)
      bus.block(providers[1]!, 120)
      const calls = KEYS.map((key) => record(caller, (node) => call(node, Price, 0, key)))
      world.run(170)
      expect(calls.map(({ values }) => values[0])).toEqual(KEYS.map((key) => ownerOfKey(key, pids)))
    }))

  it('a first call finds a provider that was given up, and has yet to send a heartbeat', () =>
    besideProviders(2, ([, returning], bus, world) => {
      const caller = bus.join(9)
      bus.drops = (subject, host) => subject.startsWith('m.') && host === returning!.host
      world.run(13_000)
      bus.block(returning!, 50)
      const { values } = record(caller, (node) => rx.providers(node, Price))
      world.run(300)
      expect(values[0]).toHaveLength(2)
    }))

  it('a first call by key reaches an owner whose heartbeat has yet to name its offer', () =>
    besideProviders(1, ([provider], bus, world) => {
      const [changing, caller] = [bus.join(2), bus.join(9)]
      const withdrawn = changing.process.runAs(() => offer(changing.node, Order).subscribe())
      world.run(1_000)
      // The heartbeat of this change delays that of the next.
      changing.process.runAs(() => withdrawn.unsubscribe())
      world.run(2)
      record(changing, (node) => offer(node, Price))
      world.run(1)
      bus.block(changing, 50)
      const calls = KEYS.map((key) => record(caller, (node) => call(node, Price, 0, key)))
      world.run(1_000)
      const pids = [provider!.node.pid, changing.node.pid]
      expect(calls.map(({ values }) => values[0])).toEqual(KEYS.map((key) => ownerOfKey(key, pids)))
    }))

  it('after an outage, a first burst spreads over the providers that have started meanwhile', () =>
    onBus((bus, world) => {
      const caller = bus.join(9)
      bus.cut('down', caller)
      const [, busy] = [1, 2].map((host) => bus.join(host, { main: provide }))
      world.run(1_000)
      bus.block(busy!, 100)
      bus.reconnect(caller)
      const { values } = record(caller, (node) => burst(node, Price))
      world.run(1_000)
      expect(values.filter((pid) => pid === busy!.node.pid)).toHaveLength(3)
    }))

  it('a topic delays only the calls of its first 250 ms', () =>
    besideProviders(2, (_, bus, world) => {
      const caller = bus.join(9, { main: (node) => rx.listen(node, News).subscribe() })
      world.run(200)
      expect(msUntil(world, caller, (node) => call(node, Price))).toBeLessThan(80)
      expect(msUntil(world, caller, (node) => call(node, Stock))).toBeLessThan(40)
    }))
})

describe('a first burst includes a provider that offers 100 ms later', () => {
  const offerSoon = (late: Replica) =>
    record(late, () => timer(100).pipe(switchMap(() => offer(late.node, Price))))

  function expectShare(late: Replica, caller: Replica, world: SimWorld) {
    offerSoon(late)
    const { values } = record(caller, (node) => burst(node, Price))
    world.run(1_000)
    expect(values.filter((pid) => pid === late.node.pid)).toHaveLength(3)
  }

  it('if it has just started', () =>
    besideProviders(1, (_, bus, world) => {
      const caller = bus.join(9)
      world.run(1_000)
      expectShare(bus.join(2), caller, world)
    }))

  it('if it was still joining when the caller started', () =>
    besideProviders(1, (_, bus, world) => {
      const late = bus.start(2)
      world.run(10)
      expectShare(late, bus.join(9), world)
    }))

  it('if it has just added another definition', () =>
    besideProviders(1, (_, bus, world) => {
      const [late, caller] = [bus.join(2), bus.join(9)]
      world.run(1_000)
      record(late, (node) => offer(node, Order))
      expectShare(late, caller, world)
    }))

  it.each(['provider', 'caller'])('if the %s has just returned to the server', (who) =>
    besideProviders(1, (_, bus, world) => {
      const [late, caller] = [bus.join(2), bus.join(9)]
      world.run(1_000)
      bus.reconnect(who === 'caller' ? caller : late)
      world.run(10)
      expectShare(late, caller, world)
    }),
  )

  it.each(['that was given up', 'that was never heard'])('if it is a returning member %s', (kind) =>
    besideProviders(1, (_, bus, world) => {
      const caller = bus.join(9)
      if (kind === 'that was never heard') bus.split([2])
      const late = bus.join(2, { main: (node) => offer(node, Order).subscribe() })
      world.run(1_000)
      const isBeat = (subject: string, host: number) => subject === 'm.all' && host === late.host
      const isAnswer = (subject: string, host: number) =>
        subject === `m.${caller.node.pid}` && host === late.host
      bus.drops = (subject, host) => isBeat(subject, host) || isAnswer(subject, host)
      world.run(13_000)
      bus.split([])
      bus.drops = isAnswer
      bus.published.length = 0
      world.runUntil(() => bus.published.some(({ subject, host }) => isBeat(subject, host)), 4_000)
      expectShare(late, caller, world)
    }),
  )

  it('if no member offered the service before', () =>
    onBus((bus, world) => {
      const [late, caller] = [bus.join(2), bus.join(9)]
      world.run(1_000)
      offerSoon(late)
      const { values } = record(caller, (node) => rx.providers(node, Price))
      world.run(1_000)
      expect(values).toEqual([[late.node.pid]])
    }))

  it('if the caller has just begun to offer that service too', () =>
    besideProviders(1, (_, bus, world) => {
      const [late, caller] = [bus.join(2), bus.join(9)]
      world.run(1_000)
      record(caller, (node) => offer(node, Price))
      offerSoon(late)
      const { values } = record(caller, (node) => burst(node, Price))
      world.run(1_000)
      expect(values.filter((pid) => pid === late.node.pid)).toHaveLength(2)
    }))
})

describe('at one provider, a first call does not pass', () => {
  it('a message that follows an earlier call', () =>
    besideProviders(1, ([provider], bus, world) => {
      record(provider!, (node) => rx.listen(node, News).pipe(map(({ msg }) => arrivals.push(msg))))
      world.run(1_000)
      const caller = bus.join(9)
      record(caller, (node) => call(node, Price, 'first call'))
      world.run(2)
      caller.process.runAs(() => rx.publishOne(caller.node, News, 'subject', 'message'))
      record(caller, (node) => call(node, Price, 'second call'))
      world.run(1_000)
      expect(arrivals.indexOf('message')).toBeLessThan(arrivals.indexOf('second call'))
      expect(arrivals).toHaveLength(3)
    }))

  it('an earlier call of another service, although it has a key', () =>
    besideProviders(1, ([provider], bus, world) => {
      record(provider!, (node) => offer(node, Order))
      const caller = bus.join(9)
      // With a connection, each call leaves as soon as its search ends.
      msUntil(world, caller, (node) => call(node, Order, 'connect'))
      record(caller, (node) =>
        merge(call(node, Price, 'first'), call(node, Stock, 'second', 'key')),
      )
      world.run(40)
      expect(arrivals).toEqual(['connect', 'first', 'second'])
    }))

  it('an earlier stream to that pid', () =>
    besideProviders(1, ([provider], bus, world) => {
      record(provider!, (node) => rx.serve(node, Feed, ({ msg }) => of(arrivals.push(msg))))
      world.run(1_000)
      record(bus.join(9), (node) =>
        merge(rx.observe(node, provider!.node.pid, Feed, 'stream'), call(node, Price, 'call')),
      )
      world.run(1_000)
      expect(arrivals).toEqual(['stream', 'call'])
    }))

  it('an earlier listen', () =>
    besideProviders(1, ([provider], bus, world) => {
      const progress = (node: rx.ClusterNode) => () => rx.publishOne(node, News, 'job', 'progress')
      record(provider!, (node) => rx.handle(node, Order, progress(node), { offer: true }))
      provider!.process.runAs(progress(provider!.node))
      world.run(1_000)
      const caller = bus.join(9)
      const { values } = record(caller, (node) => rx.listen(node, News))
      record(caller, (node) => call(node, Order))
      world.run(1_000)
      expect(values.map(({ msg }) => msg)).toEqual(['progress'])
    }))
})
