/** When the first calls of an instance leave, and what they must not pass or miss. */
import { type Observable, map, merge, of } from 'rxjs'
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

  it('a topic delays no call', () =>
    besideProviders(2, (_, bus, world) => {
      const caller = bus.join(9, { main: (node) => rx.listen(node, News).subscribe() })
      expect(msUntil(world, caller, (node) => call(node, Price))).toBeLessThan(40)
      expect(msUntil(world, caller, (node) => call(node, Stock))).toBeLessThan(40)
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
