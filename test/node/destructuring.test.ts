/** The methods of a node and of a channel work without their object. */
import { inspect } from 'node:util'
import { concatMap, from, of, tap } from 'rxjs'
import { describe, expect, it, vi } from 'vitest'
import { z } from 'zod'
import { bindMethods } from '../../src/common/base/bind-methods.ts'
import { boundedMergeMap, typed, withSelf } from '../../src/index.ts'
import { simulate } from '../../src/testing.ts'
import { collect } from './collect.ts'
import { World } from './world.ts'

const HELLOS = [1, 2, 3].map((count) => ({ pid: 2, msg: `hello ${count}` }))

describe.each(['node', 'channel', 'typed', 'withSelf'] as const)('deliver of a %s', (kind) => {
  it('can be passed to an operator', () => {
    simulate({ peers: 2 }, (world) => {
      const mailboxOf = (pid: number) => {
        const node = world.node(pid)
        const views = { node, typed: typed(node, z.string()), withSelf: withSelf(node) }
        return kind === 'channel' ? node.channel('other') : views[kind]
      }
      const received: unknown[] = []
      mailboxOf(2).inbox.subscribe(({ msg }) => received.push(msg))
      from(HELLOS)
        .pipe(concatMap(mailboxOf(1).deliver))
        .subscribe()
      world.run(1_000)
      expect(received).toEqual(HELLOS.map(({ msg }) => msg))
    })
  })
})

it('addPeer and removePeer can be passed to subscribe and to operators', () => {
  simulate({ peers: 3 }, (world) => {
    const { addPeer, removePeer, peers } = world.node(1)
    const before = [...peers.value.values()]
    of(2, 3).subscribe(removePeer)
    expect(peers.value.size).toBe(0)
    from(before).pipe(tap(addPeer)).subscribe()
    expect([...peers.value.keys()]).toEqual([2, 3])
    ;[2, 3].forEach(removePeer)
    before.forEach(addPeer)
    expect([...peers.value.keys()]).toEqual([2, 3])
  })
})

it('the other methods work without their object', () => {
  const world = new World()
  const node = world.open(1, [1])
  const { bound, channel, close, recording } = node
  for (const { ready, stats, pause, consumeReplies, ignoreReplies } of [node, channel('other')]) {
    const links = collect(ready())
    pause().unsubscribe()
    consumeReplies(2, { expects: () => false, reply() {}, peerRestarted() {}, closed() {} })()
    ignoreReplies(1)
    world.run(10)
    expect([links.length, stats().sent]).toEqual([1, 0])
  }
  expect([collect(bound()).length, recording()]).toEqual([1, undefined])
  void close()
  expect(node.isClosing).toBe(true)
  world.end()
})

it('keys and spreads have a method only once it is assigned', () => {
  const world = new World()
  const node = world.open(1, [1, 2])
  for (const mailbox of [node, node.channel('other')]) {
    expect(Object.values(mailbox).filter((value) => typeof value === 'function')).toEqual([])
    const { deliver } = mailbox
    expect(mailbox.deliver).toBe(deliver)
    mailbox.deliver = (envelope) => deliver(envelope)
    expect({ ...mailbox }.deliver).toBe(mailbox.deliver)
  }
  world.end()
})

it('spies on a node and on its class see the calls', () => {
  const world = new World()
  const node = world.open(1, [1, 2, 3])
  for (const object of [node, Object.getPrototypeOf(node), node.constructor.prototype]) {
    const spy = vi.spyOn(object, 'removePeer')
    node.removePeer(2)
    expect(spy).toHaveBeenCalledExactlyOnceWith(2)
    spy.mockRestore()
  }
  const { removePeer } = node
  removePeer(3)
  expect(node.peers.value.size).toBe(0)
  world.end()
})

it('a spy on the prototype of one node sees the calls of all nodes', () => {
  const world = new World()
  const nodes = [1, 2].map((pid) => world.open(pid, [1, 2, 3]))
  const spy = vi.spyOn(Object.getPrototypeOf(nodes[0]), 'removePeer')
  for (const { removePeer } of nodes) removePeer(3)
  expect(spy.mock.contexts).toEqual(nodes)
  expect(nodes[1]!.removePeer).toHaveBeenCalledTimes(2)
  spy.mockRestore()
  world.end()
})

it('a method that is defined on the prototype for good can be called', () => {
  const world = new World()
  const node = world.open(1, [1, 2])
  const getPid = Symbol('getPid')
  Object.defineProperty(Object.getPrototypeOf(node), getPid, {
    value(this: typeof node) {
      return this.pid
    },
  })
  expect(Reflect.get(node, getPid).call(node)).toBe(1)
  world.end()
})

it.each(['freeze', 'seal', 'preventExtensions'] as const)(
  'an object can be printed and used after Object.%s on the prototype of its class',
  (lock) => {
    // A class of its own, because nothing unlocks a prototype.
    class Counter {
      count = 1
      constructor() {
        bindMethods(this)
      }
      read() {
        return this.count
      }
    }
    const early = new Counter()
    Reflect.apply(Object[lock], Object, [Counter.prototype])
    for (const counter of [early, new Counter()]) {
      expect(inspect(counter)).toContain('count: 1')
      expect(counter).toBeInstanceOf(Object)
      expect(counter.read()).toBe(1)
    }
  },
)

it('the method of one node can be called on another', () => {
  const world = new World()
  const [one, two] = [world.open(1, [1, 2, 3]), world.open(2, [1, 2, 3])]
  one.removePeer.call(two, 3)
  expect([one, two].map(({ peers }) => peers.value.has(3))).toEqual([true, false])
  expect([one.deliver.name, one.deliver.length]).toEqual(['deliver', 1])
  expect(one).toBeInstanceOf(one.constructor)
  expect(Reflect.ownKeys(Object.getPrototypeOf(one))).toContain('isClosing')
  world.end()
})

it('overflow says what to pause in place of a typed mailbox', () => {
  simulate({ peers: 2 }, (world) => {
    const pause = typed(world.node(1), z.string()) as never
    const bounded = (overflow: never) => () => boundedMergeMap(of, { bufSize: 1, overflow })
    expect(bounded({ pause } as never)).toThrow(/pass the node or the channel that it wraps$/)
    expect(bounded(null as never)).toThrow(/got null$/)
  })
})
