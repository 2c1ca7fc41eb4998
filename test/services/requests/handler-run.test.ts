/** The slots of `handle` for requests by pid, and the warning of sources that keep them. */
import { NEVER, Subject, map, startWith, takeUntil, timer } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../src/index.ts'
import { AnyWork, type On, Work, cluster, upTo } from '../flow/cluster.ts'
import { warningsOf } from '../flow/warnings-of.ts'

const ADVICE = 'end them with take(1), or set the option endAtFirstReply to true'
const PENDING = new Promise<number>(() => {})
const ask = (on: On, value: unknown = 0, ms = 10) =>
  on(1, (node) => rx.request(node, 2, AnyWork, value), ms)
/** Replies at once, and goes on unless the request is 1. */
const lasting = ({ msg }: { msg: number }) => (msg === 1 ? 1 : NEVER.pipe(startWith(1)))
const warningOf = (count: number, slots = '') =>
  `the handler of "work" has sources that go on after their first reply to a request by pid (${count})${slots}: ` +
  `${ADVICE}, or to false if that is intended`

it.each([
  [undefined, [warningOf(101)]],
  [false, []],
])(
  'with endAtFirstReply: %s, warns of more than 100 sources that go on',
  (endAtFirstReply, expected) =>
    cluster(
      (on, world) => {
        on(2, (node) => rx.handle(node, Work, lasting, { endAtFirstReply }))
        const warnings = warningsOf(world.node(2))
        for (const value of [1, 1, ...upTo(100).fill(0)]) ask(on, value, 0)
        world.run(50)
        expect(warnings).toEqual([])
        for (const _ of upTo(2)) ask(on)
        expect(warnings).toEqual(expected)
      },
      { peers: 2 },
    ),
)

it.each([
  [1, []],
  [2, [warningOf(2, ', and they count towards its concurrency of 4')]],
])('warns once at a refusal if half of the slots have replied: %i of 4', (replied, expected) =>
  cluster(
    (on, world) => {
      const work = (request: { msg: number }) => (request.msg === 2 ? NEVER : lasting(request))
      on(2, (node) => rx.handle(node, Work, work, { concurrency: 4 }))
      const warnings = warningsOf(world.node(2))
      for (const index of upTo(4)) ask(on, index < replied ? 0 : 2)
      const refused = [ask(on), ask(on)]
      expect(warnings).toEqual(expected)
      expect(refused[1]?.error?.cause).toMatchObject({
        code: 'OVERLOADED',
        message:
          'the handler of "work" is at its concurrency limit of 4, and sources that go on after their ' +
          `first reply hold slots (${replied}): ${ADVICE}`,
      })
    },
    { peers: 2 },
  ),
)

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
