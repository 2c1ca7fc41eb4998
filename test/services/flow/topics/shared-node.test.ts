/** Topics, listeners and presence views that share a node, and must not affect each other. */
import * as t from 'io-ts'
import { concatMap, map, mergeMap, of, range, tap } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { AnyNews, News, Online, cluster, upTo, viewOf } from '../cluster.ts'

const Bulk = rx.defineTopic({ name: 'bulk', value: t.string })
const topicOf = (index: number) => rx.defineTopic({ name: `job ${index}`, value: t.number })
const burst = (node: rx.ClusterNode, count: number, bytes: number) =>
  range(count).pipe(
    map(() => 'x'.repeat(bytes)),
    rx.publish(node, Bulk, 'all'),
  )

it.each([1, 2])('a burst of one topic drops no message of another for node %i', (pid) =>
  cluster(
    (on, world) => {
      const gaps: rx.Missed[] = []
      const bulk = on(pid, (node) =>
        rx.listen(node, Bulk, '>', { missed: (gap) => gaps.push(gap) }),
      )
      const news = on(pid, (node) => rx.listen(node, News))
      on(1, (node) => node.deadLetters)
      on(1, rx.synced)
      on(1, (node) => burst(node, 1_000, 1_000), 0)
      on(1, (node) => range(5).pipe(rx.publish(node, News, 'all')), 0)
      world.run(1_000)
      expect(news.values.map(({ msg }) => msg)).toEqual(upTo(5))
      expect(bulk.values.length).toBeLessThan(1_000)
      expect(gaps).toEqual([{ pid: 1, reason: 'dropped', count: 1_000 - bulk.values.length }])
    },
    { limits: { topicBufBytes: 50_000 } },
  ),
)

it('topicBufBytes can be raised', () =>
  cluster(
    (on) => {
      const sizes = on(2, (node) => rx.listen(node, Bulk).pipe(map(({ msg }) => msg.length)))
      on(1, rx.synced)
      on(1, (node) => burst(node, 120, 100_000), 2_000)
      expect(sizes.values).toHaveLength(120)
    },
    { limits: { topicBufBytes: 16 * 2 ** 20 } },
  ))

it('finished topics free their records', () =>
  cluster(
    (on) => {
      const heard = [0, 99].map((index) => on(2, (node) => rx.listen(node, topicOf(index))))
      on(1, rx.synced)
      const publishAll = (node: rx.ClusterNode) =>
        range(100).pipe(
          concatMap((index) => of(index).pipe(rx.publish(node, topicOf(index), 'done'))),
        )
      expect([on(1, publishAll).end, on(1, publishAll).end]).toEqual(['complete', 'complete'])
      expect(heard.map(({ values }) => values.map(({ msg }) => msg))).toEqual([
        [0, 0],
        [99, 99],
      ])
    },
    { limits: { maxDirectoryEntries: 10 } },
  ))

it('listeners with one pattern count once, and the last keeps it', () =>
  cluster(
    (on, world) => {
      const [last, ...others] = upTo(20).map(() => on(2, (node) => rx.listen(node, News, 'a.*'), 0))
      const different = upTo(3).map((index) => on(2, (node) => rx.listen(node, News, `b.${index}`)))
      expect(others.map(({ end }) => end)).toEqual(others.map(() => 'open'))
      expect(different.map(({ end }) => end)).toEqual(['open', 'open', 'OVERLOADED'])
      world.as(2, () => others.forEach(({ subscription }) => subscription?.unsubscribe()))
      world.run(50)
      on(1, (node) => of(7).pipe(rx.publish(node, News, 'a.b')))
      expect(last?.values).toMatchObject([{ msg: 7 }])
    },
    { limits: { maxDirectoryEntries: 3 } },
  ))

it('maxDirectoryEntries can be raised', { tags: 'slow' }, () =>
  cluster(
    (on) => {
      const enter = (node: rx.ClusterNode, key: number) =>
        of(key).pipe(rx.track(node, Online, `${key}`))
      const entries = on(1, (node) => range(10_050).pipe(mergeMap((key) => enter(node, key))))
      const { values } = on(2, (node) => rx.presence(node, Online, { key: '10049' }), 2_000)
      expect([entries.end, viewOf(values)]).toEqual(['open', ['10049=10049']])
    },
    { peers: 2, limits: { maxDirectoryEntries: 11_000 } },
  ))

it('a ready listener gets the first messages of a peer that has not used topics yet', () =>
  cluster((on) => {
    let isReady = false
    const { values } = on(
      2,
      (node) => rx.listen(node, News, '>', { ready: () => (isReady = true) }),
      1_000,
    )
    expect(isReady).toBe(true)
    on(1, (node) => range(3).pipe(rx.publish(node, News, 'all')), 1_000)
    expect(values.map(({ msg }) => msg)).toEqual([0, 1, 2])
  }))

it.each([1, 2])('each listener on node %i gets a copy of its own', (pid) =>
  cluster((on) => {
    const change = ({ msg }: rx.TopicMessage) => {
      const { list, bytes } = msg as { list: number[]; bytes: Uint8Array }
      list.push(bytes[0]!++)
    }
    const seen = upTo(3).map(() => on(pid, (node) => rx.listen(node, AnyNews).pipe(tap(change))))
    const sent = { list: [], bytes: Uint8Array.of(5) }
    on(1, (node) => of(sent).pipe(rx.publish(node, AnyNews, 'all')))
    expect(seen.map(({ values }) => values[0]?.msg)).toMatchObject(
      upTo(3).map(() => ({ list: [5] })),
    )
    expect(sent).toEqual({ list: [], bytes: Uint8Array.of(5) })
  }),
)

it('presence with a key shows the entries of that key, and no other changes', () =>
  cluster((on, world) => {
    const enter = (pid: number, key: string) =>
      on(pid, (node) => of(pid).pipe(rx.track(node, Online, key)))
    const first = enter(2, 'ann')
    enter(2, 'bob')
    const { values } = on(1, (node) => rx.presence(node, Online, { key: 'ann' }))
    expect(viewOf(values)).toEqual(['ann=2'])
    enter(3, 'bob')
    enter(3, 'ann')
    expect(viewOf(values)).toEqual(['ann=2', 'ann=3'])
    world.as(2, () => first.subscription?.unsubscribe())
    world.run(50)
    expect([viewOf(values), values.length]).toEqual([['ann=3'], 3])
  }))
