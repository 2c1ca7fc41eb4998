/** Calls in `stats()` and in the metrics, at both ends. */
import * as t from 'io-ts'
import { NEVER, concat, map, of, throwError, timer } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../src/index.ts'
import { CallMeters } from '../../src/services/flow/call-meters.ts'
import type { World } from '../../src/testing.ts'
import { AnyWork, Numbers, Work, cluster, upTo } from '../services/flow/cluster.ts'
import { withGroup } from '../raft/store/simulated-group.ts'
import { parseMetrics, valueOf } from './parse-metrics.ts'

const failure = (code: string) => Object.assign(new Error('secret'), { code })
const allOf = (world: World, pid: number) => world.as(pid, (node) => node.stats().calls ?? [])

function callsOf(world: World, pid: number, side: string) {
  const calls = allOf(world, pid).find((one) => one.side === side)!
  return { ...calls, errors: Object.fromEntries(calls.errors) }
}

const TARGETS = [
  ['a pid', 1, 2],
  ['oneOf', 1, rx.oneOf()],
  ['the own pid', 2, 2],
] as const

it.each(TARGETS)('counts outcomes and durations of requests to %s', (_, from, target) => {
  cluster((on, world) => {
    const work = ({ msg }: { msg: number }) =>
      msg < 0 ? throwError(() => failure('NO_DATABASE')) : timer(msg).pipe(map(() => msg))
    on(2, (node) => rx.handle(node, Work, work, { offer: true }))
    for (const value of [30, 30, 700, -1, 'text']) {
      on(from, (node) => rx.request(node, target, AnyWork, value), 0)
    }
    world.run(300)
    for (const [pid, side] of [
      [from, 'caller'],
      [2, 'provider'],
    ] as const) {
      expect(callsOf(world, pid, side)).toMatchObject({ running: 1, succeeded: 2, failed: 2 })
    }
    world.run(1_000)
    const ended = {
      kind: 'request',
      name: 'work',
      running: 0,
      waiting: 0,
      succeeded: 3,
      cancelled: 0,
    }
    const provider = callsOf(world, 2, 'provider')
    expect(callsOf(world, from, 'caller')).toMatchObject({ ...ended, errors: { REMOTE_ERROR: 2 } })
    expect(provider).toMatchObject({ ...ended, errors: { NO_DATABASE: 1, REQUEST_INVALID: 1 } })
    expect(provider.durationMs).toBeCloseTo(760, -1)
    expect([...provider.durations].filter(([, count]) => count > 0)).toEqual([
      [0.25, 2],
      [50, 2],
      [1_000, 1],
    ])
  })
})

it.each(TARGETS)('leaves nothing running if callers of %s give up', (_, from, target) => {
  cluster((on, world) => {
    const handling = on(2, (node) => rx.handle(node, Work, () => NEVER, { offer: true }))
    const given = on(from, (node) => rx.request(node, target, Work, 1))
    on(from, (node) => rx.request(node, target, Work, 1, { timeoutMs: 100 }), 200)
    world.as(from, () => given.subscription?.unsubscribe())
    world.run(50)
    world.as(2, () => handling.subscription?.unsubscribe())
    const caller = { running: 0, waiting: 0, cancelled: 1, errors: { REQUEST_TIMEOUT: 1 } }
    expect(callsOf(world, from, 'caller')).toMatchObject(caller)
    expect(callsOf(world, 2, 'provider')).toMatchObject({
      running: 0,
      waiting: 0,
      cancelled: 2,
      failed: 0,
    })
  })
})

it('counts calls that wait for a slot, and a retried request once', () => {
  cluster((on, world) => {
    const retried = on(
      1,
      (node) => rx.request(node, rx.oneOf(), Work, 0, { timeoutMs: 100, retry: 9 }),
      400,
    )
    on(
      2,
      (node) => rx.handle(node, Work, ({ msg }) => timer(msg), { offer: true, concurrency: 1 }),
      2_000,
    )
    expect(retried.end).toBe('complete')
    for (const _ of upTo(3)) on(1, (node) => rx.request(node, rx.oneOf(), Work, 500), 10)
    expect(callsOf(world, 1, 'caller')).toMatchObject({ running: 1, waiting: 2 })
    world.run(2_000)
    expect(callsOf(world, 1, 'caller')).toMatchObject({
      running: 0,
      waiting: 0,
      succeeded: 4,
      failed: 0,
    })
  })
})

it('counts a reply that does not match as a failure of the caller', () => {
  cluster((on, world) => {
    on(2, (node) => rx.handle(node, AnyWork, () => 'text'))
    on(1, (node) => rx.request(node, 2, Work, 1))
    expect(callsOf(world, 1, 'caller').errors).toEqual({ REPLY_INVALID: 1 })
  })
})

it('counts streams that complete, fail, are cancelled or lose their provider', () => {
  cluster((on, world) => {
    const ends = [of(2), throwError(() => failure('BROKEN')), NEVER, NEVER]
    on(2, (node) => rx.serve(node, Numbers, ({ msg }) => concat(of(1), ends[msg as number]!)))
    const streams = upTo(4).map((index) => on(1, (node) => rx.observe(node, 2, Numbers, index)))
    world.as(1, () => streams[2]!.subscription?.unsubscribe())
    world.run(50)
    const counts = { kind: 'stream', running: 1, succeeded: 1, failed: 1, cancelled: 1 }
    expect(callsOf(world, 2, 'provider')).toMatchObject({ ...counts, errors: { BROKEN: 1 } })
    expect(callsOf(world, 1, 'caller')).toMatchObject(counts)
    world.crash(2)
    world.run(10_000)
    expect(callsOf(world, 1, 'caller')).toMatchObject({
      running: 0,
      waiting: 0,
      errors: { PEER_DOWN: 1 },
    })
  })
})

it('bounds names and error codes that are made from data', { tags: 'slow' }, () => {
  cluster((on, world) => {
    on(2, (node) => rx.handle(node, Work, ({ msg }) => throwError(() => failure(`E${msg}`))))
    for (const id of upTo(300)) {
      const Own = rx.defineRequest({ name: `user ${id}`, request: t.number, reply: t.number })
      on(1, (node) => rx.request(node, rx.oneOf(), Own, 0, { timeoutMs: 1 }), 0)
      on(3, (node) => rx.request(node, 2, Work, id), 0)
    }
    world.run(100)
    expect(allOf(world, 1)).toHaveLength(257)
    expect(allOf(world, 1).at(-1)).toMatchObject({ name: '_OTHER', failed: 44 })
    expect(Object.entries(callsOf(world, 2, 'provider').errors).slice(7)).toEqual([
      ['E7', 1],
      ['_OTHER', 292],
    ])
  })
})

it('has a series of failures before the first one, and a cumulative histogram', () => {
  cluster((on, world) => {
    on(2, (node) => rx.handle(node, Work, ({ msg }) => timer(msg)))
    for (const ms of [20, 200]) on(1, (node) => rx.request(node, 2, Work, ms), 300)
    const { cluster: name } = world.node(2)
    const metrics = parseMetrics(world.as(2, (node) => rx.metricsText(node)))
    const labels = { cluster: name, pid: '2', side: 'provider', kind: 'request', name: 'work' }
    const read = (metric: string, more = {}) =>
      valueOf(metrics, `rx_cluster_${metric}`, { ...labels, ...more })
    expect(['succeeded', 'failed'].map((outcome) => read('calls_total', { outcome }))).toEqual([
      2, 0,
    ])
    expect(
      ['0.01', '0.025', '0.25', '+Inf'].map((le) => read('call_duration_seconds_bucket', { le })),
    ).toEqual([0, 1, 2, 2])
    expect(read('call_duration_seconds_sum')).toBeCloseTo(0.22)
    expect([
      read('call_duration_seconds_count'),
      read('calls_running'),
      read('calls_waiting'),
    ]).toEqual([2, 0, 0])
  })
})

it('leaves out the requests of the store', () => {
  withGroup({}, (group) => {
    group.call(5, (store) => store.put('a', 1))
    expect([1, 5].flatMap((pid) => allOf(group.world, pid))).toEqual([])
  })
})

it('says plainly that a node has no handler for its own request', () => {
  cluster((on) => {
    const { error, end } = on(1, (node) => rx.request(node, 1, Work, 1))
    expect(end).toBe('NOT_DELIVERED')
    expect(error?.message).toMatch(/^node 1 sent the request "work" to itself, but has no handler/)
    expect(error?.cause).toMatchObject({ reason: 'self' })
  })
})

it('a snapshot does not change, and the next one rebuilds only the entries that have changed', () => {
  cluster((on, world) => {
    on(2, (node) => rx.handle(node, Work, ({ msg }) => of(msg), { offer: true }))
    on(2, (node) => rx.serve(node, Numbers, () => NEVER))
    const before = allOf(world, 2)
    on(1, (node) => rx.request(node, 2, Work, 1))
    const after = allOf(world, 2)
    expect([before, after].map((all) => all.map(({ succeeded }) => succeeded))).toEqual([[0, 0], [1, 0]])
    expect(after[1]).toBe(before[1])
  })
})

it('each read shows the calls that have started or begun to wait since the last one', () => {
  const meters = new CallMeters(() => 0)
  const meter = meters.of('provider', 'request', 'work')
  const steps = [() => {}, () => meter.start(), () => meter.wait(1), () => meter.wait(-1), () => meter.cancel(0)]
  const seen = steps.map((step) => {
    step()
    const { running, waiting } = meters.stats()![0]!
    return [running, waiting]
  })
  expect(seen).toEqual([[0, 0], [1, 0], [0, 1], [1, 0], [0, 0]])
})
