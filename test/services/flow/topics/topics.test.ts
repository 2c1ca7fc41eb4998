/** Topics and presence in the simulation. */
import fc from 'fast-check'
import { Subject, interval, of, range, switchMap } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { SubjectTrie } from '../../../../src/services/flow/topics/subjects.ts'
import { type Missed, listen, presence, publish, synced, track } from '../../../../src/index.ts'
import { News, Online, cluster, upTo } from '../cluster.ts'

describe('a topic', () => {
  it.each(['orders.#', 'orders.+'])('takes the pattern %s for plain text', (pattern) => {
    cluster((on) => {
      const heard = on(2, (node) => listen(node, News, pattern))
      for (const subject of ['orders.paid', pattern])
        on(1, (node) => of(1).pipe(publish(node, News, subject)))
      expect(heard.values.map(({ subject }) => subject)).toEqual([pattern])
    })
  })

  it('matches subjects as a regular expression would', () => {
    const dotted = (...tokens: string[]) =>
      fc
        .array(fc.constantFrom(...tokens), { minLength: 1, maxLength: 3 })
        .map((all) => all.join('.'))
    const pattern = fc
      .tuple(dotted('a', 'b', '*'), fc.constantFrom('', '.>'))
      .map((parts) => parts.join(''))
    const property = fc.property(fc.array(pattern), dotted('a', 'b'), (patterns, subject) => {
      const trie = new SubjectTrie<string>()
      const matches = (one: string) =>
        new RegExp(`^${one.replaceAll('*', '\\w').replace('>', '.+')}$`).test(subject)
      for (const one of patterns) trie.count(one, one, 1)
      for (const [index, one] of patterns.entries()) {
        expect(trie.match(subject).toSorted()).toEqual(
          [...new Set(patterns.slice(index).filter(matches))].toSorted(),
        )
        trie.count(one, one, -1)
      }
      expect(trie.isEmpty).toBe(true)
    })
    fc.assert(property, { seed: 1 })
  })

  it('sends one copy to each interested node, and none to others', () =>
    cluster((on, world) => {
      const heard = (
        [
          [2, 'eu.*'],
          [2, '>'],
          [3, 'us.>'],
        ] as const
      ).map(([pid, pattern]) => on(pid, (node) => listen(node, News, pattern)))
      on(
        1,
        (node) =>
          synced(node).pipe(
            switchMap(() => range(0, 50_000)),
            publish(node, News, (one) => `eu.${one}`),
          ),
        200,
      )
      expect(heard.map(({ values }) => values.length)).toEqual([50_000, 50_000, 0])
      expect(heard[0]?.values[7]).toMatchObject({ pid: 1, subject: 'eu.7', msg: 7 })
      expect([2, 3].map((pid) => world.node(pid).stats().flow?.heard)).toEqual([50_000, 0])
    }))

  it('is ready once a publisher would reach it', () =>
    cluster((on) => {
      const ready = new Subject<void>()
      on(2, (node) =>
        ready.pipe(
          switchMap(() => of(1)),
          publish(node, News, 'a', { headers: (one) => ({ n: `${one}` }) }),
        ),
      )
      on(1, synced)
      expect(on(1, (node) => listen(node, News, 'a', { ready })).values).toMatchObject([
        { msg: 1, headers: { n: '1' } },
      ])
    }))

  it('reports a publisher that began during a partition, and no other node', () =>
    cluster((on, world) => {
      const missed: Missed[] = []
      on(1, (node) => listen(node, News, '>', { missed: (gap) => missed.push(gap) }))
      for (const pid of [2, 3]) on(pid, synced)
      world.partition([1], [2, 3])
      on(2, (node) => interval(100).pipe(publish(node, News, 'a')), 15_000)
      world.heal()
      world.run(6_000)
      expect(missed).toEqual([{ pid: 2, reason: 'lost', count: 0 }])
    }))

  it('refuses invalid subjects and patterns', () =>
    cluster((on, world) => {
      const node = world.node(1)
      for (const bad of [
        '',
        'a..b',
        'a.',
        'a b',
        'a\n',
        '>.a',
        'a*',
        'é'.repeat(128),
        upTo(17).join('.'),
      ]) {
        expect(() => listen(node, News, bad)).toThrow('expected a pattern')
        expect(() => publish(node, News, bad)).toThrow('expected a subject')
      }
      expect(on(1, () => of(1).pipe(publish(node, News, () => 'a.*'))).end).toBe('INVALID_ARGUMENT')
      for (const good of ['x'.repeat(255), upTo(16).join('.')]) {
        const heard = on(1, () => listen(node, News, good), 0)
        on(1, () => of(1).pipe(publish(node, News, good)))
        expect(heard.values).toHaveLength(1)
      }
    }))
})

describe('presence', () => {
  it('begins with the entries of all nodes, and tells apart those of one key', () =>
    cluster((on, world) => {
      const values = new Subject<number>()
      const first = on(2, (node) => of(1).pipe(track(node, Online, 'ann', { headers: { a: 'b' } })))
      on(3, (node) => values.pipe(track(node, Online, 'ann')))
      const seen = on(1, (node) => presence(node, Online))
      for (const step of [
        () => values.next(2),
        () => values.next(3),
        () => first.subscription?.unsubscribe(),
      ]) {
        step()
        world.run(10)
      }
      expect(seen.values).toMatchObject([
        { type: 'state', entries: [{ key: 'ann', pid: 2, value: 1, headers: { a: 'b' } }] },
        { changes: [{ type: 'join', pid: 3, value: 2 }] },
        { changes: [{ type: 'update', pid: 3, value: 3 }] },
        { changes: [{ type: 'leave', pid: 2, value: 1 }] },
      ])
    }))
})
