/** The slots of `handle` for requests by pid, and how a close waits for them. */
import * as t from 'io-ts'
import { EMPTY, NEVER, type Observable, concat, delay, interval, mergeMap, repeat, retry, of, take, Subject, map, takeUntil, timer } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../src/index.ts'
import { simulate, simulateAsync } from '../../../src/testing.ts'
import { allowWarnings } from '../../support/warnings.ts'
import { AnyWork, type On, Work, cluster } from '../flow/cluster.ts'
import { warningsOf } from '../flow/warnings-of.ts'

const Last = rx.defineTopic({ name: 'last', value: t.number })
const PENDING = new Promise<number>(() => {})
const ask = (on: On, value: unknown = 0, ms = 10) =>
  on(1, (node) => rx.request(node, 2, AnyWork, value), ms)

it('an invalid request is reported, and takes neither a slot nor an index', () =>
  cluster(
    (on) => {
      const rejected: unknown[] = []
      on(2, (node) =>
        rx.handle(node, Work, (_, index) => index, {
          concurrency: 1,
          rejected: (one) => rejected.push(one),
        }),
      )
      const replies = [0, 'text', 0].map((value) => ask(on, value))
      expect(replies.map(({ values, end }) => values[0]?.msg ?? end)).toEqual([
        0,
        'REMOTE_ERROR REQUEST_INVALID',
        1,
      ])
      expect(rejected).toMatchObject([{ envelope: { pid: 1 }, issues: [expect.any(String)] }])
    },
    { peers: 2 },
  ))

it('a draining handler refuses requests, and completes after its last reply', () =>
  cluster(
    (on, world) => {
      const until = new Subject<void>()
      const handled = on(2, (node) =>
        rx.handle(node, Work, () => timer(100).pipe(map(() => 7)), { until }),
      )
      const running = ask(on)
      world.as(2, () => until.next())
      expect([ask(on).end, handled.end]).toEqual(['REMOTE_ERROR NOT_SERVED', 'open'])
      world.run(100)
      expect([running.values, handled.end]).toMatchObject([[{ msg: 7 }], 'complete'])
    },
    { peers: 2 },
  ))

it.each(['later', 'within its handler'])(
  'unsubscribing %s aborts the running requests, and no finished one',
  (when) =>
    cluster(
      (on, world) => {
        const signals: AbortSignal[] = []
        const stop = () => handled.subscription?.unsubscribe()
        const handled = on(2, (node) =>
          rx.handle(node, Work, (request, _, { signal }) => {
            if (signals.push(signal) === 3 && when !== 'later') stop()
            return request.msg === 1 ? 1 : PENDING
          }),
        )
        for (const value of [1, 0, 0]) ask(on, value)
        world.as(2, stop)
        expect(signals.map(({ aborted }) => aborted)).toEqual([false, true, true])
      },
      { peers: 2 },
    ),
)

it.each([
  ['an Observable', NEVER],
  ['a promise', PENDING],
])('aborts the signal of a handler that ends its own `handle` and returns %s', (_, result) =>
  cluster(
    (on) => {
      const stop = new Subject<void>()
      let seen: AbortSignal | undefined
      const handler = (_request: unknown, _index: number, { signal }: { signal: AbortSignal }) => {
        seen = signal
        stop.next()
        return result
      }
      on(2, (node) => rx.handle(node, Work, handler).pipe(takeUntil(stop)))
      ask(on)
      expect(seen?.aborted).toBe(true)
    },
    { peers: 2 },
  ),
)

it.each([
  ['an array', [1, 2], [1, 2]],
  ['an empty array', [], []],
  ['a Set', new Set([1]), 'REMOTE_ERROR REPLY_NOT_SENT'],
  ['an iterator of a Map', new Map([[1, 2]]).values(), 'REMOTE_ERROR REPLY_NOT_SENT'],
])('%s is one reply, as from an async handler', async (_, result, expected) => {
  allowWarnings(/cannot send/)
  const Any = rx.defineRequest({ name: 'any', request: t.boolean, reply: t.unknown })
  await simulateAsync({ peers: 2, connected: true }, async (world) => {
    const handler = ({ msg }: { msg: boolean }) => (msg ? Promise.resolve(result) : result)
    world.as(2, (node) => node.deadLetters.subscribe())
    world.as(2, (node) => rx.handle(node, Any, handler, { offer: true }).subscribe())
    for (const target of [2, rx.oneOf()]) {
      for (const isAsync of [false, true]) {
        const outcome = await world.as(1, (node) =>
          rx.request(node, target, Any, isAsync).then(
            ({ msg }) => msg,
            ({ code, cause }) => `${code} ${cause?.code}`,
          ),
        )
        expect(outcome).toEqual(expected)
      }
    }
  })
})

describe('a close', () => {
  /** Node 2 answers after `msg` ms, or never if that is 0. Returns a function that closes it. */
  function provide(on: On, options: rx.HandleOptions<number> = {}, after: Observable<number> = EMPTY) {
    const work = ({ msg }: { msg: number }) => (msg === 0 ? NEVER : concat(timer(msg).pipe(map(() => msg)), after))
    on(2, (node) => rx.handle(node, Work, work, options))
    return () => on(2, (node) => (void node.close(), node.closed), 0)
  }

  it('waits for the running requests by pid, and refuses new ones', () =>
    cluster(
      (on, world) => {
        const close = provide(on)
        const running = [300, 600].map((ms) => ask(on, ms))
        const closed = close()
        expect(ask(on, 1).error?.cause).toMatchObject({ code: 'NOT_SERVED', refused: true })
        world.run(500)
        expect(closed.end).toBe('open')
        world.run(200)
        expect([closed.end, ...running.map(({ values }) => values[0]?.msg)]).toEqual(['complete', 300, 600])
      },
      { peers: 2 },
    ))

  it('sends its refusals while it waits for a slow peer, so that a retry reaches the next process', () =>
    cluster((on, world) => {
      const close = provide(on)
      world.pause(3)
      world.as(2, (node) => (node.deadLetters.subscribe(), node.outbox.next({ pid: 3, msg: 'late' })))
      close()
      const call = on(1, (node) => rx.request(node, 2, Work, 1, { retry: 20 }), 6_000)
      world.crash(2)
      world.restart(2)
      provide(on)
      world.run(30_000)
      expect(call.values).toMatchObject([{ msg: 1 }])
    }))

  it('is not held up by callers that ask again at each refusal', () =>
    cluster((on, world) => {
      const close = provide(on)
      world.as(2, (node) => node.deadLetters.subscribe())
      for (const pid of [1, 3]) on(pid, (node) => rx.request(node, 2, Work, 5).pipe(repeat(), retry({ delay: 1 }), takeUntil(timer(400))), 7)
      const closed = close()
      world.run(200)
      expect(closed.end).toBe('complete')
    }))

  it('goes on waiting for its envelopes after its refusals have overtaken them', () =>
    cluster((on, world) => {
      const close = provide(on)
      const paused = world.as(1, (node) => node.pause())
      const received = on(1, (node) => node.inbox)
      world.as(2, (node) => node.outbox.next({ pid: 1, msg: 'late' }))
      const closed = close()
      expect([ask(on).end, ask(on).end]).toEqual(['REMOTE_ERROR NOT_SERVED', 'REMOTE_ERROR NOT_SERVED'])
      world.run(500)
      expect(closed.end).toBe('open')
      world.as(1, () => paused.unsubscribe())
      world.run(100)
      expect([closed.end, received.values]).toMatchObject(['complete', [{ msg: 'late' }]])
    }))

  it('goes on waiting if until emits after it has begun', () =>
    cluster((on, world) => {
      const close = provide(on, { until: world.node(2).closing.pipe(delay(100)) })
      const running = ask(on, 500)
      close()
      world.run(600)
      expect(running.end).toBe('complete')
    }))

  it('waits for all of its time with until, and does not say that it has stopped', () =>
    cluster((on, world) => {
      const close = provide(on, { until: world.node(2).closing })
      const warnings = warningsOf(world.node(2))
      const running = ask(on, 4_000)
      close()
      world.run(4_500)
      expect([running.end, warnings]).toEqual(['complete', [expect.stringContaining('will wait up to 5 s')]])
    }))

  it("does not wait for the library's own requests", () =>
    cluster((on) => {
      const Own = { ...Work, name: 'rx-cluster/own' }
      on(2, (node) => rx.handle(node, Own, () => NEVER))
      on(1, (node) => rx.request(node, 2, Own, 0))
      expect(on(2, (node) => (void node.close(), node.closed), 200).end).toBe('complete')
    }))

  it('does not wait for a request that has replied, and goes on', () =>
    cluster(
      (on, world) => {
        const close = provide(on, { endAtFirstReply: false }, NEVER)
        const running = ask(on, 100)
        const closed = close()
        world.run(200)
        expect([closed.end, running.end]).toEqual(['complete', 'complete'])
      },
      { peers: 2 },
    ))

  it('gives an abandoned request half of its time, and then hands over its jobs', () =>
    cluster(
      (on, world) => {
        const close = provide(on)
        const warnings = warningsOf(world.node(2))
        on(2, (node) => rx.onOneNode(node, 'job', () => NEVER), 5_000)
        const next = on(1, (node) => rx.onOneNode(node, 'job', () => of('runs')))
        const heard = on(1, (node) => rx.listen(node, Last))
        ask(on, 0, 6_000)
        world.as(2, (node) => node.closing.subscribe(() => timer(2_400).subscribe(() => rx.publishOne(node, Last, 'a', 1))))
        const closed = close()
        world.run(2_450)
        expect(closed.end).toBe('open')
        world.run(300)
        expect([closed.end, next.values, heard.values.length]).toEqual(['complete', ['runs'], 1])
        expect(warnings).toEqual([
          expect.stringContaining('will wait up to 5 s (closeTimeoutMs) for its requests by pid to end (1 for "work")'),
          expect.stringContaining('has stopped waiting for its requests by pid to end (1 for "work")'),
        ])
      },
      { peers: 2 },
    ))
})

it.each([
  [undefined, 'PEER_DOWN', 1],
  [true, 'complete', 2],
])('with idempotent: %s, a retry after a restart ends with %s, and %i runs', (idempotent, end, runs) =>
  cluster(
    (on, world) => {
      let started = 0
      const provide = () => on(2, (node) => rx.handle(node, Work, () => (started++ === 0 ? NEVER : 1)), 0)
      provide()
      const call = on(1, (node) => rx.request(node, 2, Work, 0, { retry: 5, idempotent }))
      world.crash(2)
      world.run(300)
      world.restart(2)
      provide()
      world.run(30_000)
      expect([call.end, started]).toEqual([end, runs])
      if (!idempotent) expect(call.error?.message).toContain('pass idempotent: true')
    },
    { peers: 2 },
  ),
)

it('a handler that has failed can be started again by its observer', () =>
  cluster((on, world) => {
    const until = new Subject<void>()
    const again = (node: rx.ClusterNode) => void rx.handle(node, Work, () => 2).subscribe()
    world.as(2, (node) => rx.handle(node, Work, () => 1, { until }).subscribe({ error: () => again(node) }))
    world.as(2, () => until.error(new Error('no')))
    expect(ask(on).values).toMatchObject([{ msg: 2 }])
    expect(on(2, (node) => rx.handle(node, Work, () => 3)).end).toBe('INVALID_ARGUMENT')
  }))

it('a call that world.as returns runs as that process, so a crash stops it', async () => {
  const protocol = (node: rx.ClusterNode) => rx.handle(node, Work, () => NEVER)
  await simulateAsync({ peers: 2, connected: true, protocol }, async (world) => {
    const errors: unknown[] = []
    const call = world.as(1, (node) => rx.request(node, 2, Work, 0, { timeoutMs: 1_000 }))
    void call.catch((error: unknown) => errors.push(error))
    await world.sleep(100)
    world.crash(1)
    await world.sleep(5_000)
    expect(errors).toEqual([])
  })
})

it('the simulator accounts for requests that are resent around a crash', () => {
  const protocol = (node: rx.ClusterNode) => rx.handle(node, Work, () => timer(80), { concurrency: 3 })
  let answered = 0
  simulate({ peers: 2, seed: 4, connected: true, protocol }, (world) => {
    const send = (node: rx.ClusterNode) => rx.request(node, 2, Work, 0, { retry: 30, idempotent: true })
    world.as(1, (node) => interval(20).pipe(take(100), mergeMap(() => send(node))).subscribe(() => answered++))
    world.run(301)
    world.crash(2)
    world.run(600)
    world.restart(2)
    world.run(400_000)
  })
  expect(answered).toBe(100)
})

it('a request of void needs no value', () =>
  cluster((on) => {
    const Ping = rx.defineRequest({ name: 'ping', request: t.void, reply: t.literal('pong') })
    on(2, (node) => rx.handle(node, Ping, () => 'pong', { offer: true }))
    for (const target of [2, rx.oneOf()])
      expect(on(1, (node) => rx.request(node, target, Ping)).values).toMatchObject([{ msg: 'pong' }])
    // @ts-expect-error the value of `Work` is a number
    on(1, (node) => rx.request(node, 2, Work))
  }))

it('a BROADCAST with a definition is refused with the advice to use providers', () =>
  cluster((on) => {
    expect(on(1, (node) => rx.request(node, rx.BROADCAST, Work, 1)).error?.message).toContain('providers(node, definition)')
  }))
