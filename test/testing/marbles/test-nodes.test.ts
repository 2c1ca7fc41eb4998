/** Real nodes on the TestScheduler of RxJS, and under rxjs-marbles. */
import { NEVER, ignoreElements, map, merge, mergeMap, of, timer } from 'rxjs'
import { configure } from 'rxjs-marbles'
import { type RunHelpers, TestScheduler } from 'rxjs/testing'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../src/index.ts'
import { testNodes } from '../../../src/testing.ts'
import { AnyNews, AnyWork, Anything, Online } from '../../services/flow/cluster.ts'

const assertDeepEqual = (actual: unknown, expected: unknown) => expect(actual).toEqual(expected)
const toMsg = map(({ msg }: { msg: unknown }) => msg)
const failing = (code: string) => expect.objectContaining({ code })

type Body = (helpers: RunHelpers, one: rx.ClusterNode, two: rx.ClusterNode) => void

function run(body: Body, options = {}) {
  const scheduler = new TestScheduler(assertDeepEqual)
  const nodes = scheduler.run((helpers) => {
    const both = testNodes(scheduler, 2, options)
    body(helpers, ...both)
    return both
  })
  const closed = nodes.map((node) => {
    let isClosed = false
    node.closed.subscribe(() => (isClosed = true))
    return isClosed
  })
  expect([closed, scheduler.actions]).toEqual([[true, true], []])
}

describe('in scheduler.run', () => {
  it('the links are up from the start, and envelopes take no time', () =>
    run(({ cold, expectObservable }, one, two) => {
      expect(one.links.value.get(2)?.state).toBe('up')
      cold('-a-b|').pipe(rx.toPeer(2)).subscribe(one.outbox)
      expectObservable(two.inbox.pipe(toMsg)).toBe('-a-b')
    }))

  it.each([2, 1, rx.oneOf()])('a request to %j is answered in the frame of its reply', (target) =>
    run(({ cold, expectObservable }, one, two) => {
      rx.handle(target === 1 ? one : two, AnyWork, () => cold('--r|'), { offer: true }).subscribe()
      expectObservable(rx.request(one, target, AnyWork, 1).pipe(toMsg)).toBe('--(r|)')
    }),
  )

  it.each([
    [2, 'REQUEST_TIMEOUT'],
    [rx.oneOf(), 'NOT_SERVED'],
  ])('a request to %j fails after its timeout of 100 s', (target, code) =>
    run(({ expectObservable }, one) => {
      const reply = rx.request(one, target, AnyWork, 1, { timeoutMs: 100_000 })
      expectObservable(reply).toBe('100s #', undefined, failing(code))
    }),
  )

  it('idleMs lets a longer timeout pass', () =>
    run(
      ({ expectObservable }, one) => {
        const values = rx.observe(one, rx.oneOf(), Anything, 1, { timeoutMs: 300_000 })
        expectObservable(values).toBe('5m #', undefined, failing('NOT_SERVED'))
      },
      { idleMs: 400_000 },
    ))

  it('a stream brings its values and its error, and takes back its unsubscription', () =>
    run(({ cold, expectObservable, expectSubscriptions }, one, two) => {
      const source = cold('-a-b-#')
      rx.serve(two, Anything, () => source, { failed: () => {} }).subscribe()
      const values = rx.observe(one, 2, Anything, 0)
      expectObservable(values).toBe('-a-b-#', undefined, failing('REMOTE_ERROR'))
      expectObservable(values, '--^-!').toBe('---a')
      expectSubscriptions(source.subscriptions).toBe(['^----!', '--^-!'])
    }))

  it('what never ends shows no end, also without an error handler', () =>
    run(({ expectObservable }, one, two) => {
      rx.serve(two, Anything, () => merge(of('a'), NEVER)).subscribe()
      rx.observe(one, 2, Anything, 0).subscribe()
      expectObservable(rx.observe(one, 2, Anything, 0)).toBe('a')
    }))

  it('a topic reaches its listener from the first frame, and after ten minutes', () =>
    run(({ cold, expectObservable }, one, two) => {
      expectObservable(rx.listen(two, AnyNews).pipe(toMsg)).toBe('a-b 10m c')
      cold('a-b 10m c')
        .pipe(rx.publish(one, AnyNews, 's'))
        .subscribe()
    }))

  it('presence shows a join, an update and the leave of a node that closes', () =>
    run(({ cold, expectObservable }, one, two) => {
      cold('--a-b', { a: 1, b: 2 })
        .pipe(rx.track(one, Online, 'ann'))
        .subscribe()
      timer(7).subscribe(() => void one.close())
      const types = map((update: rx.PresenceUpdate) =>
        update.type === 'state' ? 's' : update.changes[0]!.type[0],
      )
      expectObservable(rx.presence(two, Online).pipe(types)).toBe('s-j-u--l')
    }))

  it('the nodes work on after flush', () =>
    run(({ flush }, one, two) => {
      const replies: unknown[] = []
      rx.handle(two, AnyWork, ({ msg }) => timer(7_000).pipe(map(() => msg)), {
        offer: true,
      }).subscribe()
      for (const n of [1, 2]) {
        const reply = rx.request(one, rx.oneOf(), AnyWork, n, { timeoutMs: 8_000 })
        reply.subscribe(({ msg }) => replies.push(msg))
        flush()
        expect(replies.at(-1)).toBe(n)
      }
    }))

  it('3,000 messages in one frame arrive', () =>
    run(({ cold, flush }, one, two) => {
      let count = 0
      rx.listen(two, AnyNews).subscribe(() => count++)
      cold('-a')
        .pipe(
          mergeMap(() => Array(3_000).keys()),
          rx.publish(one, AnyNews, 's'),
          ignoreElements(),
        )
        .subscribe()
      flush()
      expect(count).toBe(3_000)
    }))

  it('wrong marbles fail, the nodes close, and the scheduler can be used again', () => {
    let shown: unknown
    const scheduler = new TestScheduler((actual, expected) =>
      assertDeepEqual((shown = actual), expected),
    )
    const nodes: rx.ClusterNode[] = []
    const test = () =>
      scheduler.run(({ expectObservable }) => {
        nodes.push(...testNodes(scheduler, 2), ...testNodes(scheduler, 1))
        expectObservable(rx.listen(nodes[0]!, AnyNews)).toBe('a')
      })
    expect(test).toThrow(/to deeply equal/)
    expect(nodes.map((node) => node.isClosing)).toEqual([true, true, true])
    expect(shown).toEqual([])
    expect(Object.getOwnPropertyDescriptor(scheduler, 'runMode')).toMatchObject({ value: false })
  })
})

it('nodes that a beforeEach has opened last through the flushes of the next run', () => {
  const scheduler = new TestScheduler(assertDeepEqual)
  const [[one, two], [other]] = [testNodes(scheduler, 2), testNodes(scheduler, 1)]
  scheduler.run(({ cold, expectObservable, expectSubscriptions, flush }) => {
    const source = cold('-a|')
    rx.serve(two, Anything, () => source).subscribe()
    expectObservable(rx.observe(one, 2, Anything, 0)).toBe('-a|')
    flush()
    expectSubscriptions(source.subscriptions).toBe('^-!')
    expect([one.isClosing, other.isClosing]).toEqual([false, false])
  })
  expect([one.isClosing, other.isClosing, scheduler.actions]).toEqual([true, true, []])
})

it.each([true, false])('rxjs-marbles works with run: %s', (isRun) => {
  const { marbles } = configure({ assertDeepEqual, run: isRun })
  let nodes: rx.ClusterNode[] = []
  const test = (expected: string) =>
    marbles((m) => {
      const [one, two] = (nodes = testNodes(m.scheduler, 2))
      const source = m.cold('-a-b|')
      rx.serve(two, Anything, () => source).subscribe()
      m.expect(rx.observe(one, rx.oneOf(), Anything, 0)).toBeObservable(expected)
      m.expect(source).toHaveSubscriptions('^---!')
    })()
  test('-a-b|')
  expect(nodes.map((node) => node.isClosing)).toEqual([true, true])
  expect(() => test('-a-b-|')).toThrow(/to deep equal/)
})

it('wrong arguments are named', () => {
  const scheduler = new TestScheduler(assertDeepEqual)
  expect(() => testNodes({} as TestScheduler, 2)).toThrow('a TestScheduler of rxjs/testing')
  expect(() => testNodes(scheduler, [1, 2] as unknown as number)).toThrow('count')
  expect(() => testNodes(scheduler, 2, { idle: 1 } as never)).toThrow('idle')
})
