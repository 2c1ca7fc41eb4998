/** What one node does arrives at another in the order of its program. */
import {
  EMPTY,
  NEVER,
  type Observable,
  Subject,
  defer,
  ignoreElements,
  merge,
  of,
  take,
  tap,
} from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../src/index.ts'
import { seededRandom } from '../../../src/common/base/seeded-random.ts'
import type { World } from '../../../src/testing.ts'
import { AnyNews, AnyOnline, Anything, News, type On, Online, Work } from './cluster.ts'
import { cluster, see, upTo } from './cluster.ts'
import { withBus } from './simulated-bus.ts'

const Progress = rx.defineTopic({ name: 'progress', value: News.value })
const say = (node: rx.ClusterNode, value: unknown, subject = 'a') =>
  of(value).pipe(rx.publish(node, AnyNews, subject))

const CALLS: [string, (node: rx.ClusterNode, n: number) => Observable<unknown>][] = [
  ['a request to oneOf', (node, n) => rx.request(node, rx.oneOf(), Work, n)],
  ['a request with a key', (node, n) => rx.request(node, rx.oneOf({ key: 'k' }), Work, n)],
  ['a stream of oneOf', (node, n) => rx.observe(node, rx.oneOf(), Anything, n)],
  ['a stream by pid', (node, n) => rx.observe(node, 2, Anything, n)],
]

/** Node 2 logs all that it gets, and each of its handlers publishes its argument. */
function provider(on: On, ms = 500): string[] {
  const log: string[] = []
  const answer = (node: rx.ClusterNode, n: number) => {
    log.push(`call ${n}`)
    return of(n).pipe(rx.publish(node, Progress, `job${n}`))
  }
  const onUpdate = (update: rx.PresenceUpdate) => {
    const entries = update.type === 'state' ? update.entries : update.changes
    for (const { key } of entries) log.push(`track ${key}`)
  }
  on(
    2,
    (node) =>
      merge(
        rx.listen(node, AnyNews).pipe(tap(({ msg }) => log.push(`publish ${msg}`))),
        rx.presence(node, Online).pipe(tap(onUpdate)),
        rx.handle(node, Work, ({ msg }) => answer(node, msg), { offer: true }),
        rx.serve(node, Anything, ({ msg }) => answer(node, msg as number)),
      ),
    ms,
  )
  return log
}

describe.each(CALLS)('%s', (_, call) => {
  const warm = (on: On) => on(1, (node) => merge(call(node, -1), say(node, -1)), 1_000)

  it.each([2, 1])('keeps its place among the messages and entries of node %i', (from) => {
    const pid = from === 1 ? 1 : 2
    for (const seed of [1, 2, 3]) {
      cluster((on) => {
        const log = provider(on)
        on(pid, (node) => call(node, -1), 1_000)
        log.length = 0
        const random = seededRandom(seed)
        // A node shows its own entries at once, and its messages in a later task.
        const kinds = pid === 2 ? ['call', 'publish'] : ['call', 'publish', 'track']
        const program = upTo(25).map(
          (n) => [kinds[Math.floor(random() * kinds.length)], n] as const,
        )
        const step = (node: rx.ClusterNode, [kind, n]: (typeof program)[number]) => {
          if (kind === 'track') return of(n).pipe(rx.track(node, Online, `${n}`))
          return kind === 'call' ? call(node, n) : say(node, n)
        }
        on(pid, (node) => merge(...program.map((one) => step(node, one))))
        expect(log).toEqual(program.map((one) => one.join(' ')))
      })
    }
  })

  it('follows its message in each of 1,000 pairs of one task', () =>
    cluster((on) => {
      const log = provider(on)
      warm(on)
      on(1, (node) => merge(...upTo(1_000).flatMap((n) => [say(node, n), call(node, n)])), 500)
      const late = upTo(1_000).filter((n) => log.indexOf(`publish ${n}`) > log.indexOf(`call ${n}`))
      expect([log.length, late]).toEqual([2_002, []])
    }))

  it('follows the very first listener, message and entry of its node', () =>
    cluster((on) => {
      const log = provider(on)
      const heard = on(1, (node) => rx.listen(node, Progress, 'job7'), 0)
      on(1, (node) => merge(say(node, 5), of(6).pipe(rx.track(node, Online, '6')), call(node, 7)))
      expect([log.slice(0, 2).toSorted(), log[2]]).toEqual([['publish 5', 'track 6'], 'call 7'])
      expect(heard.values).toHaveLength(1)
    }))

  it.each(['all to all', 'on a bus'])('finds its listener known, %s', (fabric) => {
    if (fabric === 'on a bus') withBus()
    cluster((on) => {
      provider(on)
      for (const n of upTo(5)) {
        const heard = on(1, (node) => rx.listen(node, Progress, `job${n}`), 0)
        on(1, (node) => call(node, n), 1_000)
        expect(heard.values.map(({ msg }) => msg)).toEqual([n])
      }
    })
  })

  const BACKLOGS: [string, (node: rx.ClusterNode) => Observable<unknown>][] = [
    ['messages', (node) => merge(...upTo(400).map(() => say(node, 'x'.repeat(10_000))))],
    ['entries', (node) => merge(...upTo(4_000).map((n) => bigEntry(node, n)))],
  ]
  const bigEntry = (node: rx.ClusterNode, n: number) =>
    of('x'.repeat(1_000)).pipe(rx.track(node, { ...AnyOnline, name: 'big' }, `${n}`))

  describe.each(BACKLOGS)('passes 4 MB of %s, but not its listener', (_kind, backlog) => {
    function check(on: On, world: World, gapMs: number) {
      world.inject('bandwidth 200000')
      on(1, (node) => backlog(node).pipe(ignoreElements()), gapMs)
      const heard = on(1, (node) => rx.listen(node, Progress, 'job1'), 0)
      const reply = on(1, (node) => call(node, 1), 2_500)
      expect(reply.values).toHaveLength(1)
      world.inject('bandwidth 100000000')
      world.run(3_000)
      expect(heard.values).toHaveLength(1)
    }

    it.each([0, 2_000])('%i ms later', (gapMs) =>
      cluster(
        (on, world) => {
          provider(on)
          warm(on)
          check(on, world, gapMs)
        },
        { peers: 2 },
      ),
    )

    it('on a new association', () =>
      cluster(
        (on, world) => {
          provider(on)
          check(on, world, 0)
        },
        { peers: 2 },
      ))
  })
})

it('a value of a stream follows what its handler has published before it', () =>
  cluster((on) => {
    const log: string[] = []
    on(2, (node) => rx.serve(node, Anything, () => say(node, 1)))
    on(1, (node) => rx.listen(node, AnyNews).pipe(tap(() => log.push('message'))))
    for (const _ of upTo(2))
      on(1, (node) => rx.observe(node, 2, Anything, 0).pipe(tap(() => log.push('value'))))
    expect(log).toEqual(['message', 'value', 'message', 'value'])
  }))

it('a message follows the listener for its answer', () =>
  cluster((on) => {
    on(2, (node) =>
      rx
        .listen(node, News)
        .pipe(tap(({ msg }) => see(of(msg).pipe(rx.publish(node, Progress, `job${msg}`))))),
    )
    on(1, (node) => say(node, 0))
    const heard = on(1, (node) =>
      merge(say(node, 1), rx.listen(node, Progress, 'job2'), say(node, 2)),
    )
    expect(heard.values).toMatchObject([1, 2, { subject: 'job2' }])
  }))

describe.each([
  ['all to all', undefined],
  ['on a bus', undefined],
  ['through the bus', 'bus' as const],
])('a new listener, %s,', (fabric, via) => {
  const Chat = rx.defineTopic({ name: 'chat', value: News.value, ...(via && { via }) })

  it.each([
    ['alone', () => NEVER],
    ['beside another', (node: rx.ClusterNode) => rx.listen(node, Chat, 'lobby')],
    ['beside a wildcard', (node: rx.ClusterNode) => rx.listen(node, Chat)],
  ])('gets only the later messages of its own node, %s', (_, other) => {
    if (fabric !== 'all to all') withBus()
    cluster((on, world) => {
      on(1, other)
      on(1, (node) => rx.listen(node, { ...Chat, name: 'other' }))
      const lines = new Subject<number>()
      on(1, (node) => lines.pipe(rx.publish(node, Chat, 'lobby')), 0)
      const line = (n: number) => defer(() => (lines.next(n), EMPTY))
      const listeners = upTo(4).map((n) =>
        on(1, (node) => merge(line(n), rx.listen(node, Chat, 'lobby')), n === 1 ? 1_000 : 0),
      )
      world.run(1_000)
      const heard = listeners.map(({ values }) => values.map(({ msg }) => msg))
      expect(heard).toEqual([[1, 2, 3], [2, 3], [3], []])
    })
  })
})

it('listeners that leave or join during a message neither skip nor repeat another', () =>
  cluster((on) => {
    const log: string[] = []
    const once = (node: rx.ClusterNode, n: number) =>
      rx.listen(node, AnyNews).pipe(
        take(1),
        tap(({ msg }) => {
          log.push(`${n} got ${msg}`)
          see(rx.listen(node, AnyNews).pipe(tap((next) => log.push(`later got ${next.msg}`))))
        }),
      )
    on(1, (node) => merge(once(node, 1), once(node, 2)))
    on(2, (node) => merge(say(node, 'a'), say(node, 'b')))
    expect(log).toEqual(['1 got a', '2 got a', 'later got b', 'later got b'])
  }))
