/** Hosts that go silent, are replaced, or run one pid twice, in virtual time. */
import { interval } from 'rxjs'
import { beforeEach, describe, expect, it, vi } from 'vitest'
import { seeds } from '../../src/discovery/seeds.ts'
import type { ClusterNode } from '../../src/node/cluster-node.ts'
import { openNode } from '../../src/node/open-node.ts'
import type { ConnectionHandler, Transport } from '../../src/common/ports/transport.ts'
import { collect } from './collect.ts'
import { type Settings, World, endpointOf } from './world.ts'
import '../support/refuse-warnings.ts'

const ELSEWHERE = 'tcp://127.0.0.1:6002'
let world: World
beforeEach(() => void (world = new World()))

/** Opens a node on a host that can stop to send and receive, without closing anything. */
function onHost(pid: number, settings: Settings = {}) {
  const inner = world.transport()
  const host = { isSilent: false, endsAfterHello: false }
  const muted = <T extends object>(target: T): T =>
    new Proxy(target, {
      get: (object, key) => {
        const method: unknown = Reflect.get(object, key)
        if (typeof method !== 'function') return method
        return (...args: unknown[]) => {
          if (host.isSilent) return undefined
          if (key === 'send' && host.endsAfterHello) host.isSilent = true
          return method.apply(object, args)
        }
      },
    })
  const transport: Transport = {
    name: 'host',
    bind: (at, options, handler) => muted(inner.bind(at, options, muted(handler))),
    connect: (to, options, handler) => muted(inner.connect(to, options, muted(handler))),
  }
  const node = world.open(pid, [1, 2], settings, transport)
  return Object.assign(host, { node, inbox: collect(node.inbox) })
}

/** Opens node 1, for which the name of node 2 leads to `route.to`, or nowhere. */
function withRoute(settings: Settings = {}, silenceMs?: number) {
  const inner = world.transport()
  const route = { to: endpointOf(2) as string | undefined, handlers: [] as ConnectionHandler[] }
  const transport: Transport = {
    ...inner,
    traits: { proves: 'keys', silenceMs },
    connect: (_, options, handler) => {
      route.handlers.push(handler)
      if (route.to === undefined) return { send: () => undefined, close: () => undefined }
      return inner.connect(route.to, options, handler)
    },
  }
  const one = world.open(1, [1, 2], settings, transport)
  return { one, route, inbox: collect(one.inbox), dead: collect(one.deadLetters) }
}

function send(node: Pick<ClusterNode, 'outbox'>, pid: number, everyMs: number) {
  interval(everyMs, world.scheduler).subscribe((msg) => node.outbox.next({ pid, msg }))
}

/** Returns the link's states from now on, each with the time since now. */
function statesOf(node: ClusterNode) {
  const startMs = world.scheduler.now()
  const states: [string, number][] = []
  node.events.subscribe((event) => {
    if (event.type !== 'link' || event.state === states.at(-1)?.[0]) return
    states.push([event.state, world.scheduler.now() - startMs])
  })
  return states
}

const within = (min: number, max: number) => expect.toSatisfy((ms) => ms >= min && ms <= max)

describe('a silent peer', () => {
  it.each([undefined, 2_500, 900, 500, 100, 1])(
    'is unresponsive within 6 s and down after 9 s, with an envelope every %s ms',
    (everyMs) => {
      const [{ one }, two] = [withRoute({}, 9_000), onHost(2)]
      world.run(100)
      one.outbox.next({ pid: 2, msg: 'the last answer' })
      world.run(5)
      two.isSilent = true
      if (everyMs !== undefined) send(one, 2, everyMs)
      const states = statesOf(one)
      world.run(10_000)
      const expectedMs = Math.min(6_000, 4_000 + (everyMs ?? Infinity))
      expect(states).toEqual([
        ['unresponsive', expectedMs],
        ['down', 9_000],
      ])
    },
  )

  it('has 9 s from the first question of a lazy node', () => {
    const [{ one }, two] = [withRoute({ connect: 'lazy' }, 9_000), onHost(2)]
    one.outbox.next({ pid: 2, msg: 'opens' })
    world.run(11_000)
    two.isSilent = true
    one.outbox.next({ pid: 2, msg: 'asks' })
    const states = statesOf(one)
    world.run(10_000)
    expect(states.at(-1)).toEqual(['down', 9_000])
  })

  it('keeps its connection while the transport moves a large frame', () => {
    const [{ one, route }, two] = [withRoute(), onHost(2)]
    world.run(100)
    two.isSilent = true
    const moving = interval(1_000, world.scheduler).subscribe(() =>
      route.handlers.at(-1)!.progressed!(),
    )
    const states = statesOf(one)
    world.run(200_000)
    moving.unsubscribe()
    world.run(61_000)
    expect(states.map(([state]) => state)).toEqual(['unresponsive', 'down'])
    expect(states[1]![1]).toBe(260_000)
  })
})

describe('a new incarnation', () => {
  it.each([
    ['still up', 500],
    ['unresponsive', 7_000],
    ['dialing a host that is gone', 9_200],
    ['in any later attempt', 30_000],
  ])('is reached within 2 s while the link is %s', (_, afterMs) => {
    const [{ one, route }, old] = [withRoute({}, 9_000), onHost(2)]
    send(one, 2, 20)
    send(one.channel('side'), 2, 20)
    old.node.channel('side').inbox.subscribe()
    world.run(1_000)
    old.isSilent = true
    route.to = undefined
    world.run(afterMs)
    route.to = ELSEWHERE
    const next = onHost(2, { bind: ELSEWHERE })
    const side = collect(next.node.channel('side').inbox)
    world.run(1_100)
    expect([next.inbox.length, side.length]).not.toContain(0)
  })

  it('is reached within 2 s by a channel that has begun to dial the lost host', () => {
    const [{ one, route }, old] = [withRoute(), onHost(2)]
    world.run(100)
    old.isSilent = true
    route.to = undefined
    one.channel('side').outbox.next({ pid: 2, msg: 'first' })
    world.run(100)
    route.to = ELSEWHERE
    const side = collect(onHost(2, { bind: ELSEWHERE }).node.channel('side').inbox)
    world.run(1_100)
    expect(side).toHaveLength(1)
  })

  it('leaves nothing in doubt if the old one is still closing', () => {
    const [{ one, route, dead }, old] = [withRoute(), onHost(2)]
    world.run(100)
    send(one, 2, 1)
    world.run(102)
    route.to = ELSEWHERE
    const next = onHost(2, { bind: ELSEWHERE })
    void old.node.close()
    world.run(500)
    const all = [...old.inbox, ...next.inbox].map(({ msg }) => msg)
    expect([dead, all.length > 590]).toEqual([[], true])
    expect(all).toEqual([...all.keys()])
  })
})

it('dials again at once when a peer is back after a partition', () => {
  const [{ one, route }, two] = [withRoute({}, 9_000), onHost(2)]
  world.run(100)
  two.isSilent = true
  route.to = undefined
  world.run(9_100)
  two.isSilent = false
  route.to = endpointOf(2)
  // The same session, on a new connection.
  two.node.addPeer({ pid: 1, endpoint: 'tcp://127.0.0.1:6001' })
  two.node.addPeer({ pid: 1, endpoint: endpointOf(1) })
  world.run(1_100)
  expect(one.links.value.get(2)?.state).toBe('up')
})

describe('a superseded process', () => {
  it.each(['eager', 'lazy'] as const)(
    'gets and delivers nothing while a newer one is connected, which is %s',
    (connect) => {
      const [{ one, inbox }, old] = [withRoute(), onHost(2)]
      const side = collect(old.node.channel('side').inbox)
      for (const mailbox of [one, one.channel('side')]) send(mailbox, 2, 100)
      send(old.node, 1, 100)
      old.node.deadLetters.subscribe()
      world.run(1_050)
      const next = onHost(2, { bind: ELSEWHERE, connect, idleMs: 600_000 })
      next.node.outbox.next({ pid: 1, msg: 'newer' })
      world.run(10)
      const counts = () => [old.inbox.length, side.length, inbox.length]
      const before = counts()
      world.run(200_000)
      expect(counts()).toEqual(before)
      expect(one.links.value.get(2)).toMatchObject({
        state: 'down',
        reason:
          'a newer process is running as node 2, ' +
          'but the older process is answering at this address',
      })
      void next.node.close()
      world.run(2_100)
      expect(counts().map((count, at) => count > before[at]!)).toEqual([true, true, true])
    },
  )

  it('gets nothing although it has never called', () => {
    const [{ one }, old] = [withRoute(), onHost(2, { connect: 'lazy' })]
    send(one, 2, 100)
    world.run(1_050)
    onHost(2, { bind: ELSEWHERE })
    world.run(20_000)
    expect(old.inbox).toHaveLength(10)
  })

  it.each([
    ['eager', 1_000],
    ['lazy', 20_000],
  ] as const)(
    'is not the live one, if %s, when the HELLO of a lost host is late',
    (connect, ms) => {
      const [{ one, inbox, dead }, live] = [withRoute(), onHost(2, { connect, idleMs: 600_000 })]
      live.node.outbox.next({ pid: 1, msg: 'before' })
      world.run(ms)
      const states = statesOf(one)
      const late = Object.assign(onHost(2, { bind: ELSEWHERE }), { endsAfterHello: true })
      world.run(100)
      live.node.outbox.next({ pid: 1, msg: 'after' })
      one.outbox.next({ pid: 2, msg: 'answer' })
      world.run(100)
      expect(late.isSilent).toBe(true)
      expect([...inbox, ...live.inbox].map(({ msg }) => msg)).toEqual(['before', 'after', 'answer'])
      expect([states, dead]).toEqual([[], []])
    },
  )

  it('returns if the newer one is silent, and yields when that speaks', () => {
    const [{ one, inbox }, live] = [withRoute(), onHost(2)]
    world.run(1_000)
    const late = onHost(2, { bind: ELSEWHERE })
    world.run(1)
    late.isSilent = true
    const states = statesOf(one)
    live.node.outbox.next({ pid: 1, msg: 'live' })
    world.run(13_000)
    expect(states.at(-1)).toEqual(['up', within(8_900, 12_000)])
    expect(inbox.map(({ msg }) => msg)).toEqual(['live'])
    late.isSilent = false
    // It has missed the request to offer again, and learns that from its next report.
    world.run(35_000)
    late.node.outbox.next({ pid: 1, msg: 'newer' })
    live.node.outbox.next({ pid: 1, msg: 'older' })
    world.run(60_000)
    expect(inbox.map(({ msg }) => msg)).toEqual(['live', 'newer'])
  })

  it.each(['eager', 'lazy'] as const)(
    'does not take its pid back through seeds, if %s',
    (connect) => {
      const { environment, scheduler } = world
      const open = (pid: number, endpoint: string) => {
        const config = { endpoint, insecure: true, connect: pid === 1 ? 'eager' : connect } as const
        const node = openNode(config, pid, {
          environment,
          transport: world.transport(),
          admit: () => 'add',
        })
        node.events.subscribe()
        seeds(node, [endpointOf(1)], { scheduler, random: environment.random }).subscribe(
          node.peers,
        )
        world.run(2_000)
        return { node, inbox: collect(node.inbox) }
      }
      const [one, old, next] = [open(1, endpointOf(1)), open(2, endpointOf(2)), open(2, ELSEWHERE)]
      send(one.node, 2, 100)
      world.run(100_050)
      expect([old.inbox.length, next.inbox.length]).toEqual([0, 1_000])
    },
  )
})

describe('an absent peer', () => {
  const reason = 'down (no listener at tcp://127.0.0.1:5002)'

  it('is named with its reason by an expired envelope, also on a channel', () => {
    const { one, dead } = withRoute({ ttlMs: 500 })
    const failed = vi.fn()
    one.deliver({ pid: 2, msg: 1 }).subscribe({ error: failed })
    one.channel('side').outbox.next({ pid: 2, msg: 2 })
    world.run(1_000)
    const detail = `the link to peer 2 is ${reason}`
    expect(dead).toMatchObject([1, 2].map(() => ({ reason: 'expired', detail })))
    expect(failed.mock.calls[0]![0].message).toContain(detail)
  })

  it.each([
    [
      2,
      [
        `node 1 is closing, and will wait up to 5 s (closeTimeoutMs) for peer 2, which is ${reason}, to accept 2 envelopes`,
      ],
    ],
    [0, []],
  ])('is named by a close that has waited a second for %i envelopes', (count, warnings) => {
    const warn = vi.fn()
    Object.assign(world.environment, { warn })
    const { one } = withRoute()
    for (let msg = 0; msg < count; msg++) one.outbox.next({ pid: 2, msg })
    void one.close()
    world.run(999)
    expect(warn).not.toHaveBeenCalled()
    world.run(9_000)
    expect(warn.mock.calls.flat()).toEqual(warnings)
  })
})
