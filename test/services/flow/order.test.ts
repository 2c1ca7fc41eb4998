/** What one node does arrives at another in the order of its program. */
import { EMPTY, NEVER, Subject, defer, merge, of, take, tap } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../src/index.ts'
import { seededRandom } from '../../../src/common/base/seeded-random.ts'
import { AnyNews, Anything, News, Online } from './cluster.ts'
import { cluster, see, upTo } from './cluster.ts'
import { withBus } from './simulated-bus.ts'
import { CALLS, Progress, provider, say } from './ordered-calls.ts'

describe.each(CALLS)('%s', (_, call) => {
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

  it('follows the very first listener, message and entry of its node', () =>
    cluster((on) => {
      const log = provider(on)
      const heard = on(1, (node) => rx.listen(node, Progress, 'job7'), 0)
      on(1, (node) => merge(say(node, 5), of(6).pipe(rx.track(node, Online, '6')), call(node, 7)))
      expect([log.slice(0, 2).toSorted(), log[2]]).toEqual([['publish 5', 'track 6'], 'call 7'])
      expect(heard.values).toHaveLength(1)
    }))

  it.each(['all to all', 'on a bus', 'on a bus with a roster'])('finds its listener known, %s', (fabric) => {
    if (fabric !== 'all to all') withBus({ hasRoster: fabric.endsWith('roster') })
    cluster((on) => {
      provider(on)
      for (const n of upTo(5)) {
        const heard = on(1, (node) => rx.listen(node, Progress, `job${n}`), 0)
        on(1, (node) => call(node, n), 1_000)
        expect(heard.values.map(({ msg }) => msg)).toEqual([n])
      }
    })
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
  ['on a bus with a roster', undefined],
  ['through the bus', 'bus' as const],
  ['through a bus with a roster', 'bus' as const],
])('a new listener, %s,', (fabric, via) => {
  const Chat = rx.defineTopic({ name: 'chat', value: News.value, ...(via && { via }) })

  it.each([
    ['alone', () => NEVER],
    ['beside another', (node: rx.ClusterNode) => rx.listen(node, Chat, 'lobby')],
    ['beside a wildcard', (node: rx.ClusterNode) => rx.listen(node, Chat)],
  ])('gets only the later messages of its own node, %s', (_, other) => {
    if (fabric !== 'all to all') withBus({ hasRoster: fabric.endsWith('roster') })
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
