/** Requests to providers that are full, lost, refusing or closing. */
import { NEVER, defer, interval, map, mergeMap, range, repeat, switchMap, timer } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../../src/index.ts'
import type { World } from '../../../../../src/testing.ts'
import { AnyWork, Numbers, type On, Work, cluster } from '../../cluster.ts'

const after = (ms: number, value: number) => timer(ms).pipe(map(() => value))
const ask = (node: rx.ClusterNode, options: rx.DefinedRequestOptions = {}, key?: string) =>
  rx.request(node, rx.oneOf({ key }), Work, 0, options).pipe(map(({ msg }) => msg))
const keepAsking = (node: rx.ClusterNode, pending: number) =>
  range(pending).pipe(mergeMap(() => ask(node, { timeoutMs: 60_000 }).pipe(repeat())))

describe('a full provider', () => {
  function serveOneAtATime(on: On, ms: number) {
    const callers: number[] = []
    const work = ({ pid }: rx.Envelope) => (callers.push(pid), after(ms, 1))
    on(3, (node) => rx.handle(node, Work, work, { offer: true, concurrency: 1 }))
    return callers
  }

  it('gives its callers permits, however many calls each has', () =>
    cluster((on, world) => {
      const callers = serveOneAtATime(on, 200)
      on(1, (node) => keepAsking(node, 20), 500)
      callers.length = 0
      on(2, (node) => keepAsking(node, 2))
      world.run(10_000)
      expect(callers.length).toBeGreaterThan(47)
      expect(callers.filter((pid) => pid === 2).length).toBeGreaterThan(22)
      expect(callers.filter((pid) => pid === 1).length).toBeGreaterThan(22)
    }))

  it('is not polled, and starts a waiting call as soon as its slot is free', () =>
    cluster((on, world) => {
      const callers = serveOneAtATime(on, 4_030)
      on(1, ask)
      on(2, (node) => ask(node, { timeoutMs: 20_000 }), 3_900)
      expect([callers, world.node(3).stats().flow?.streamsRefused]).toEqual([[1], 1])
      world.run(95)
      expect(callers).toEqual([1, 2])
    }))

  it('lets keyed calls in beside the queue for permits', () =>
    cluster((on, world) => {
      serveOneAtATime(on, 20)
      const others = on(1, (node) => keepAsking(node, 20), 200)
      const retry = { count: 400, baseMs: 5, maxMs: 10 }
      const keyed = on(2, (node) => ask(node, { retry }, 'key').pipe(repeat(5)))
      world.runUntil(() => keyed.end !== 'open', 5_000)
      expect([keyed.end, others.end]).toEqual(['complete', 'open'])
    }))

  it('gives the permit of a crashed caller to the next', () =>
    cluster((on, world) => {
      serveOneAtATime(on, 500)
      const waiting = on(2, (node) => ask(node).pipe(repeat(3)))
      on(1, (node) => keepAsking(node, 5))
      world.crash(1)
      world.run(3_000)
      expect(waiting.values).toEqual([1, 1, 1])
    }))
})

describe('a request that crashes its provider', () => {
  function startsOf(options: rx.DefinedRequestOptions) {
    let result: [number, string] | undefined
    cluster((on, world) => {
      let starts = 0
      const work = (pid: number) => {
        starts++
        world.at(world.nowMs + 10, () => world.crash(pid))
        world.at(world.nowMs + 200, () => (world.restart(pid), offer(pid)))
        return NEVER
      }
      const offer = (pid: number) =>
        on(pid, (node) => rx.handle(node, Work, () => work(pid), { offer: true }), 0)
      for (const pid of [2, 3]) offer(pid)
      const seen = on(1, (node) => ask(node, options), 60_000)
      result = [starts, seen.end]
    })
    return result
  }

  it.each([
    [{}, 1],
    [{ retry: 5 }, 1],
    [{ idempotent: true }, 3],
    [{ idempotent: true, maxAttempts: 1 }, 1],
    [{ idempotent: true, maxAttempts: 5 }, 5],
    [{ idempotent: true, retry: 4 }, 5],
    [{ idempotent: true, retry: 9, maxAttempts: 2 }, 2],
  ])('with %j is started %i times', (options, starts) => {
    expect(startsOf(options)).toEqual([starts, 'PEER_DOWN'])
  })
})

describe.each([
  ['a peer', 2],
  ['the own pid', 1],
  ['a key', rx.oneOf({ key: 'key' })],
])('retry of a request to %s', (_, target) => {
  const pid = target === 1 ? 1 : 2
  const retry = { count: 10, baseMs: 100, jitter: 0 }

  it('repeats a refusal', () =>
    cluster((on) => {
      const ran: number[] = []
      const work = ({ msg }: rx.Envelope<number>) => (ran.push(msg), after(500, msg))
      on(pid, (node) => rx.handle(node, Work, work, { offer: true, concurrency: 1 }))
      on(1, (node) => rx.request(node, target, Work, 1))
      const once = on(1, (node) => rx.request(node, target, Work, 2))
      const again = on(1, (node) => rx.request(node, target, Work, 3, { retry }), 3_000)
      expect(once.end).toContain('OVERLOADED')
      expect([again.end, ran]).toEqual(['complete', [1, 3]])
    }))

  it('does not repeat a handler that has run and thrown OVERLOADED', () =>
    cluster((on) => {
      let runs = 0
      const work = () => {
        runs++
        throw new rx.ClusterError('OVERLOADED', 'the database is busy')
      }
      on(pid, (node) => rx.handle(node, Work, work, { offer: true, failed: () => undefined }))
      const seen = on(1, (node) => rx.request(node, target, Work, 1, { retry }), 3_000)
      expect([seen.end, runs]).toEqual(['REMOTE_ERROR OVERLOADED', 1])
    }))
})

it('a request to the own pid reaches only the handler of its channel', () =>
  cluster((on) => {
    on(1, (node) => rx.handle(node, AnyWork, () => 'node', { offer: true }))
    on(1, (node) => rx.handle(node.channel('bulk'), AnyWork, () => 'bulk'))
    const ask = (channel?: string) =>
      on(1, (node) =>
        rx.request(channel ? node.channel(channel) : node, 1, AnyWork, 0, { timeoutMs: 20 }),
      )
    expect(ask().values).toMatchObject([{ msg: 'node' }])
    expect(ask('bulk').values).toMatchObject([{ msg: 'bulk' }])
    expect(ask('other')).toMatchObject({ values: [], error: expect.any(rx.ClusterError) })
  }))

describe('a closing node', () => {
  const close = (world: World, pid: number) => world.as(pid, (node) => void node.close())

  it('ends its streams at once, and finishes its requests', () =>
    cluster((on, world) => {
      on(2, (node) => rx.serve(node, Numbers, () => interval(10)))
      on(2, (node) => rx.handle(node, Work, () => after(3_000, 7), { offer: true }))
      const [feed, job] = [on(1, (node) => rx.observe(node, 2, Numbers, 0)), on(1, ask)]
      close(world, 2)
      world.run(20)
      expect([feed.end, job.end]).toEqual(['PEER_DOWN', 'open'])
      world.run(3_000)
      expect(job.values).toEqual([7])
    }))

  it.each([
    ['a peer', 3, 3],
    ['its own pid', 2, 2],
    ['oneOf', rx.oneOf(), 3],
    ['oneOf, which only it offers', rx.oneOf(), 2],
  ])('lets a draining handler ask %s', (_, target, helper) =>
    cluster((on, world) => {
      const Help = rx.defineRequest({ name: 'help', request: Work.request, reply: Work.reply })
      on(helper, (node) => rx.handle(node, Help, () => node.pid, { offer: true }))
      const work = (node: rx.ClusterNode) =>
        timer(1_000).pipe(
          switchMap(() => rx.request(node, target, Help, 0)),
          map(({ msg }) => msg),
        )
      on(2, (node) => rx.handle(node, Work, () => work(node), { offer: true }))
      const job = on(1, ask)
      close(world, 2)
      world.run(1_100)
      expect([job.end, job.values]).toEqual(['complete', [helper]])
    }),
  )

  it('ends the loop of retryBackoff', () =>
    cluster((on, world) => {
      let attempts = 0
      on(2, (node) => rx.serve(node, Numbers, () => NEVER))
      const seen = on(1, (node) =>
        defer(() => (attempts++, rx.observe(node, 2, Numbers, 0))).pipe(
          rx.retryBackoff({ count: Infinity, baseMs: 10 }),
        ),
      )
      close(world, 1)
      world.run(10_000)
      expect([seen.end, attempts]).toEqual(['CLOSED', 1])
    }))
})

describe('maxStreams', () => {
  const open = (node: rx.ClusterNode, count: number) =>
    range(count).pipe(mergeMap(() => rx.observe(node, 2, Numbers, 0)))

  it('counts for each service and peer', () =>
    cluster(
      (on) => {
        on(2, (node) => rx.serve(node, Numbers, () => NEVER))
        on(2, (node) => rx.handle(node, Work, () => 7, { offer: true }))
        expect(on(1, (node) => open(node, 3)).end).toBe('open')
        const more = on(1, (node) => open(node, 1))
        expect([more.end, more.error?.message]).toEqual([
          'OVERLOADED',
          expect.stringContaining('maxStreams'),
        ])
        expect(on(1, ask).values).toEqual([7])
        expect(on(3, (node) => open(node, 3)).end).toBe('open')
      },
      { limits: { maxStreams: 3 } },
    ))
})
