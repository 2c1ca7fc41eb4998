/** Calls that begin just after their process has woken from a stall. */
import { type Observable, map, merge, of, switchMap, takeUntil, timer } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../src/index.ts'
import { flowOf } from '../../../src/services/flow/flow.ts'
import type { World } from '../../../src/testing.ts'
import { Numbers, type On, Work, cluster, upTo } from './cluster.ts'
import { withBus } from './simulated-bus.ts'

const ENDLESS = { timeoutMs: Infinity }

type Call = (node: rx.ClusterNode, value: number, options?: typeof ENDLESS) => Observable<unknown>

const CALLS: Record<string, Call> = {
  'a request by pid': (node, value, options) => rx.request(node, 2, Work, value, options),
  'a request on a channel': (node, value, options) =>
    rx.request(node.channel('bulk'), 2, Work, value, options),
  'a request through a spread node': (node, value, options) =>
    rx.request({ ...node, deliver: node.deliver.bind(node) }, 2, Work, value, options),
  'a request to oneOf': (node, value, options) =>
    rx.request(node, rx.oneOf(), Work, value, options),
  'a request by key': (node, value, options) =>
    rx.request(node, rx.oneOf({ key: 'a' }), Work, value, options),
  'a stream by pid': (node, value, options) => rx.observe(node, 2, Numbers, value, options),
  'a stream of oneOf': (node, value, options) =>
    rx.observe(node, rx.oneOf(), Numbers, value, options),
}

/** @returns the values that the handlers of this node get */
function provide(on: On, pid: number) {
  const seen: unknown[] = []
  const answer = ({ msg }: { msg: unknown }) => {
    seen.push(msg)
    return of(pid)
  }
  on(pid, (node) => rx.handle(node, Work, answer, { offer: true }))
  on(pid, (node) => rx.handle(node.channel('bulk'), Work, answer))
  on(pid, (node) => rx.serve(node, Numbers, answer), 1_000)
  return seen
}

/** Pauses node 1, which makes the calls as its first act after that. */
function onWaking<T>(on: On, world: World, calls: (node: rx.ClusterNode) => Observable<T>) {
  const seen = on(1, (node) => timer(1).pipe(switchMap(() => calls(node))), 0)
  world.pause(1)
  return seen
}

describe.each(['mesh', 'bus'])('after a long stall on a %s', (kind) => {
  function run(body: (on: On, world: World) => void, peers = 2) {
    if (kind === 'bus') withBus({ hasRoster: true })
    cluster(body, { peers })
  }

  describe.each(Object.entries(CALLS))('%s', (_, call) => {
    it('waits for the new connection, and keeps its order', () =>
      run((on, world) => {
        const handled = provide(on, 2)
        on(1, (node) => call(node, -1), 1_000)
        const calls = onWaking(on, world, (node) => merge(...upTo(5).map((at) => call(node, at))))
        world.run(15_000)
        world.inject('reset 1-2')
        world.resume(1)
        world.run(2_000)
        expect([calls.end, handled]).toEqual(['complete', [-1, ...upTo(5)]])
      }))

    it('fails within its timeout if the peer has died', () =>
      run((on, world) => {
        provide(on, 2)
        on(1, (node) => call(node, -1), 1_000)
        const calls = onWaking(on, world, (node) => call(node, 0))
        world.run(15_000)
        world.crash(2)
        world.resume(1)
        world.run(5_010)
        expect(calls.end).toMatch(/PEER_DOWN|NOT_SERVED/)
      }))

    it.each(['crash 2', 'cut 1-2'])('fails without a timeout too, after %s', (fault) =>
      run((on, world) => {
        provide(on, 2)
        on(1, (node) => call(node, -1), 1_000)
        const calls = onWaking(on, world, (node) => call(node, 0, ENDLESS))
        world.run(15_000)
        world.inject(fault)
        world.resume(1)
        world.run(15_000)
        expect(calls.end).toBe('PEER_DOWN')
      }),
    )
  })

  it('the provider that returns first does not get the keys of the others', () =>
    run((on, world) => {
      for (const pid of [2, 3]) provide(on, pid)
      const ownerOf = (node: rx.ClusterNode, key: number) =>
        rx
          .request(node, rx.oneOf({ key: `${key}` }), Work, 0)
          .pipe(map(({ msg }) => `${key} at ${msg}`))
      const owners = (node: rx.ClusterNode) => merge(...upTo(10).map((key) => ownerOf(node, key)))
      const before = on(1, owners, 1_000)
      const after = onWaking(on, world, owners)
      world.run(15_000)
      world.inject('delay 200ms 1>3')
      world.resume(1)
      world.run(3_000)
      expect(after.values.toSorted()).toEqual(before.values.toSorted())
    }, 3))

  it('a burst spreads over the providers', () =>
    run((on, world) => {
      const handled = [provide(on, 2), provide(on, 3)]
      const burst = (node: rx.ClusterNode) =>
        merge(...upTo(10).map((at) => rx.request(node, rx.oneOf(), Work, at)))
      on(1, burst, 1_000)
      onWaking(on, world, burst)
      world.run(15_000)
      world.inject('delay 20ms 1>3')
      world.resume(1)
      world.run(3_000)
      expect(handled.map(({ length }) => length)).toEqual([10, 10])
    }, 3))

  it('no key waits for a provider that is lost, and then removed', () =>
    run((on, world) => {
      for (const pid of [2, 3]) provide(on, pid)
      const burst = (node: rx.ClusterNode) =>
        merge(...upTo(10).map((key) => rx.request(node, rx.oneOf({ key: `${key}` }), Work, 0)))
      on(1, burst, 1_000)
      const calls = onWaking(on, world, burst)
      world.run(15_000)
      world.crash(3)
      world.resume(1)
      world.run(100)
      world.as(1, ({ peers }) => peers.next(new Map([...peers.value].filter(([pid]) => pid !== 3))))
      world.run(1_000)
      expect(calls.end).toBe('complete')
    }, 3))

  it.each([2, rx.oneOf()])('calls to %j without a timeout wait for a slow provider', (target) =>
    run((on, world) => {
      // A call to oneOf waits for a slot, whereas one by pid would be refused.
      const options = { offer: true, concurrency: target === 2 ? 2 : 1 }
      on(2, (node) => rx.handle(node, Work, ({ msg }) => timer(Number(msg)), options), 1_000)
      on(1, (node) => rx.request(node, target, Work, 0), 1_000)
      const calls = onWaking(on, world, (node) =>
        merge(...upTo(2).map(() => rx.request(node, target, Work, 20_000, ENDLESS))),
      )
      world.run(15_000)
      world.inject('reset 1-2')
      world.resume(1)
      world.run(45_000)
      expect(calls.end).toBe('complete')
    }),
  )

  it('an idempotent call without a timeout waits for the next provider', () =>
    run((on, world) => {
      provide(on, 2)
      const call = (node: rx.ClusterNode) =>
        rx.request(node, rx.oneOf(), Work, 0, { ...ENDLESS, idempotent: true })
      on(1, call, 1_000)
      const calls = onWaking(on, world, call)
      world.run(15_000)
      world.crash(2)
      world.resume(1)
      world.run(20_000)
      provide(on, 3)
      expect(calls.end).toBe('complete')
    }, 3))

  it.each([
    ['a short call does not wait', {}, 500],
    ['a key does not wait for ever', { key: 'a' }, 30_000],
  ])('%s for a provider that has died', (_, choice, timeoutMs) =>
    run((on, world) => {
      for (const pid of [2, 3]) provide(on, pid)
      const call = (node: rx.ClusterNode) =>
        rx
          .request(node, rx.oneOf(choice), Work, 0, { timeoutMs })
          .pipe(map(({ msg }) => Number(msg)))
      const [first] = on(1, call, 1_000).values
      const calls = onWaking(on, world, call)
      world.run(15_000)
      world.crash(first!)
      world.resume(1)
      world.run(timeoutMs)
      expect(calls.end).toBe('complete')
    }, 3),
  )

  it('a stream without a timeout waits for its peer throughout its graceMs', () =>
    run((on, world) => {
      provide(on, 2)
      const call = (node: rx.ClusterNode) =>
        rx.observe(node, 2, Numbers, 0, { ...ENDLESS, graceMs: 30_000 })
      on(1, call, 1_000)
      const calls = onWaking(on, world, call)
      world.run(15_000)
      world.inject('cut 1-2')
      world.resume(1)
      world.run(15_000)
      world.inject('heal')
      world.run(14_000)
      expect(calls.end).toBe('complete')
    }))

  it('a request by pid reaches a peer that has restarted meanwhile', () =>
    run((on, world) => {
      provide(on, 2)
      on(1, (node) => rx.request(node, 2, Work, -1), 1_000)
      const call = onWaking(on, world, (node) => rx.request(node, 2, Work, 0))
      world.run(15_000)
      world.crash(2)
      world.restart(2)
      world.run(100)
      const handled = provide(on, 2)
      world.resume(1)
      world.run(3_000)
      expect([call.end, handled]).toEqual(['complete', [0]])
    }))

  it('a call without a timeout waits for a provider that has only withdrawn its offer', () =>
    run((on, world) => {
      on(
        2,
        (node) => rx.handle(node, Work, () => 2, { offer: true }).pipe(takeUntil(timer(9_000))),
        1_000,
      )
      const call = (node: rx.ClusterNode) => rx.request(node, rx.oneOf(), Work, 0, ENDLESS)
      on(1, call, 1_000)
      const calls = onWaking(on, world, call)
      world.run(8_200)
      world.resume(1)
      world.run(20_000)
      provide(on, 2)
      expect(calls.end).toBe('complete')
    }))

  it('a close ends a call that waits', () =>
    run((on, world) => {
      const handled = provide(on, 2)
      on(1, (node) => rx.request(node, rx.oneOf(), Work, -1), 1_000)
      const call = onWaking(on, world, (node) => rx.request(node, rx.oneOf(), Work, 0))
      world.run(15_000)
      world.partition([1], [2])
      world.resume(1)
      world.run(10)
      world.as(1, (node) => void node.close())
      world.run(100)
      expect([call.end, handled]).toEqual(['CLOSED', [-1]])
    }))
})

it('a call that waits for a provider until a second stall blames no other provider', () => {
  withBus({ hasRoster: true })
  cluster(
    (on, world) => {
      for (const pid of [2, 3]) provide(on, pid)
      const call = (node: rx.ClusterNode) => rx.request(node, rx.oneOf(), Work, 0)
      on(1, (node) => merge(call(node), call(node)), 1_000)
      const waiting = onWaking(on, world, call)
      world.run(15_000)
      world.inject('cut 1-3')
      world.resume(1)
      world.run(500)
      world.pause(1)
      world.run(8_500)
      world.resume(1)
      world.run(6_000)
      expect(waiting.end).toBe('OVERLOADED')
      expect(waiting.error?.message).toContain('after a stall of this process')
    },
    { peers: 3 },
  )
})

it.each(Object.entries(CALLS))('after a short stall, %s needs no answer to leave', (_, call) =>
  cluster(
    (on, world) => {
      const handled = provide(on, 2)
      on(1, (node) => call(node, -1), 1_000)
      onWaking(on, world, (node) => call(node, 0))
      world.run(4_000)
      world.inject('delay 500ms 2>1')
      world.resume(1)
      world.run(100)
      expect(handled).toEqual([-1, 0])
    },
    { peers: 2, limits: { maxStallMs: 0 } },
  ),
)

describe.each(Object.entries(CALLS))('after a long stall, with callsAfterStall: send, %s', (_, call) => {
  const options = { peers: 2, limits: { callsAfterStall: 'send' } } as const

  it('needs no answer to leave', () =>
    cluster((on, world) => {
      const handled = provide(on, 2)
      on(1, (node) => call(node, -1), 1_000)
      world.inject('delay 500ms 2>1')
      // A blocked thread keeps its connections, whereas a simulated pause would end them.
      const { environment } = flowOf('test', world.node(1)).mesh
      const monotonicMs = environment.monotonicMs.bind(environment)
      environment.monotonicMs = () => monotonicMs() + 8_500
      on(1, (node) => call(node, 0), 100)
      expect(handled).toEqual([-1, 0])
    }, options))

  it('fails with PEER_DOWN long before its timeout if the peer has died', () =>
    cluster((on, world) => {
      provide(on, 2)
      on(1, (node) => call(node, -1), 1_000)
      const calls = onWaking(on, world, (node) => call(node, 0, { timeoutMs: 60_000 }))
      world.run(15_000)
      world.crash(2)
      world.resume(1)
      world.run(5_100)
      expect(calls.end).toBe('PEER_DOWN')
    }, options))
})
