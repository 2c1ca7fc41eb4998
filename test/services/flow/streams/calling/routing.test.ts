/** Where the next attempt of a call goes, and what its error says if no provider takes it. */
import * as t from 'io-ts'
import { NEVER, Subject, map, startWith, throwError, timer } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../../src/index.ts'
import { serviceId } from '../../../../../src/services/flow/streams/shared/service-id.ts'
import { Numbers, type On, type Seen, Work, cluster, upTo } from '../../cluster.ts'
import { warningsOf } from '../../warnings-of.ts'

const ask = (node: rx.ClusterNode, options: rx.DefinedRequestOptions = { timeoutMs: 200 }) =>
  rx.request(node, rx.oneOf(), Work, 0, options).pipe(map(({ msg }) => msg))
const open = (node: rx.ClusterNode, options: rx.ObserveOptions = { timeoutMs: 200 }) =>
  rx.observe(node, rx.oneOf(), Numbers, 0, options)
const failureOf = ({ end, error }: Seen<unknown>) => `${end}: ${error?.message}`

describe('a call that no provider takes', () => {
  const FULL = 'OVERLOADED: no provider of stream "numbers" had a free slot within 200 ms: '
  const endless = (on: On, pid: number, options = {}) =>
    on(pid, (node) => rx.serve(node, Numbers, () => NEVER, options))

  it('names the service, and for a request the option that it needs', () =>
    cluster((on) => {
      expect([on(1, open, 300), on(1, ask, 300)].map(failureOf)).toEqual([
        'NOT_SERVED: no reachable node offered stream "numbers" within 200 ms: ' +
          'check that a node calls serve() and subscribes to it',
        'NOT_SERVED: no reachable node offered request "work" within 200 ms: ' +
          'check that a node calls handle() with { offer: true } and subscribes to it, and is not draining',
      ])
    }))

  it('names three providers that its own node keeps busy', () =>
    cluster(
      (on, world) => {
        for (const pid of world.pids) endless(on, pid, { concurrency: 1 })
        for (const _ of world.pids) on(1, open)
        const busy = [1, 2, 3].map((pid) => `node ${pid} is busy (open calls from this node: 1)`)
        expect(failureOf(on(1, open, 300))).toBe(FULL + busy.join('; '))
      },
      { peers: 4 },
    ))

  it('repeats the refusal of a provider, even if another call has ended there since', () =>
    cluster((on, world) => {
      endless(on, 2, { concurrency: 2 })
      const own = on(1, open)
      on(3, open)
      on(3, (node) => open(node, { timeoutMs: 5_000 }))
      const waiting = on(1, open)
      world.as(1, () => own.subscription?.unsubscribe())
      world.run(300)
      expect(failureOf(waiting)).toBe(
        `${FULL}stream "numbers" on node 2 is at its concurrency limit of 2`,
      )
    }))

  it('names maxStreams, and starts once a stream has ended', () =>
    cluster(
      (on, world) => {
        endless(on, 2)
        const [first] = [on(1, open), on(1, open)]
        expect(failureOf(on(1, open, 300))).toBe(
          `${FULL}this node has too many open calls (2) to node 2: raise maxStreams on both nodes`,
        )
        const waiting = on(1, open)
        world.as(1, () => first.subscription?.unsubscribe())
        world.run(300)
        expect([waiting.end, world.node(1).stats().flow]).toMatchObject([
          'open',
          { streamsObserved: 2, streamsFailed: 1 },
        ])
      },
      { limits: { maxStreams: 2 } },
    ))

  it('names a provider that it avoids', () =>
    cluster((on) => {
      on(2, (node) => rx.serve(node, Numbers, () => NEVER.pipe(startWith(1)), { concurrency: 12 }))
      on(3, (node) => rx.serve(node, Numbers, () => throwError(() => new Error('down'))))
      const last = upTo(22)
        .map(() => on(1, open, 300))
        .at(-1)!
      expect(failureOf(last)).toBe(
        `${FULL}node 2 is busy (open calls from this node: 12); node 3 is being avoided because calls to it are failing`,
      )
    }))
})

it('a retry after a timeout goes to another provider, although that is busier', () =>
  cluster((on) => {
    on(3, (node) => rx.handle(node, Work, ({ msg }) => (msg === 0 ? 3 : NEVER), { offer: true }))
    for (const _ of upTo(3)) on(1, (node) => rx.request(node, rx.oneOf(), Work, 1))
    let starts = 0
    on(2, (node) => rx.handle(node, Work, () => (starts++, NEVER), { offer: true }))
    const reply = on(1, (node) => ask(node, { timeoutMs: 200, retry: 1, idempotent: true }), 2_000)
    expect([reply.values, starts]).toEqual([[3], 1])
  }))

it('a request that times out says who did not answer', () =>
  cluster((on, world) => {
    on(2, (node) => rx.handle(node, Work, () => NEVER, { offer: true }))
    const { stackTraceLimit } = Error
    expect(failureOf(on(1, ask, 300))).toBe(
      'REQUEST_TIMEOUT: peer 2 did not answer request "work" within 200 ms',
    )
    expect([Error.stackTraceLimit, world.node(2).stats().flow?.streamsServed]).toEqual([
      stackTraceLimit,
      0,
    ])
  }))

it('a stream that follows its key is cancelled at its former owner, and names the new one', () =>
  cluster((on, world) => {
    const feed = (node: rx.ClusterNode) => rx.serve(node, Numbers, () => NEVER)
    on(2, feed)
    const follow = (key: number) =>
      on(
        1,
        (node) => rx.observe(node, rx.oneOf({ key: `${key}` }), Numbers, 0, { followKey: true }),
        10,
      )
    const streams = upTo(8).map(follow)
    on(3, feed)
    const moved = streams.filter(({ end }) => end !== 'open').map(failureOf)
    expect([...new Set(moved)]).toEqual([
      'KEY_MOVED: node 3 has taken over the key that this call to stream "numbers" follows: subscribe again',
    ])
    expect(world.node(2).stats().flow?.streamsServed).toBe(8 - moved.length)
  }))

it('a node that closes names the calls that it has waited for in vain', () =>
  cluster((on, world) => {
    const Idle = rx.defineRequest({ name: 'idle', request: t.number, reply: t.number })
    const until = new Subject<void>()
    on(2, (node) => rx.handle(node, Work, () => NEVER, { offer: true }))
    on(2, (node) => rx.handle(node, Idle, () => timer(200), { offer: true }))
    on(2, (node) => rx.serve(node, Numbers, () => NEVER, { until }))
    for (const _ of upTo(2)) on(1, (node) => ask(node, { timeoutMs: 60_000 }))
    on(1, open)
    on(1, (node) => rx.request(node, rx.oneOf(), Idle, 0))
    const warnings = warningsOf(world.node(2))
    world.as(2, (node) => (until.next(), void node.close()))
    world.run(10_000)
    expect(warnings.slice(1)).toEqual([
      'node 2 closed while calls were still running (2 for request "work", 1 for stream "numbers"): ' +
        'raise closeTimeoutMs, or end the calls when the node starts closing',
    ])
  }))

it('a stream and a request of one name have different ids, of which 1,024 are kept', () => {
  const first = serviceId('stream', 'a')
  expect([first.wire, serviceId('request', 'a').wire]).toEqual(['stream a', 'request a'])
  expect(serviceId('stream', 'a')).toBe(first)
  for (const index of upTo(1_024)) serviceId('stream', `new ${index}`)
  expect(serviceId('stream', 'a')).not.toBe(first)
})
