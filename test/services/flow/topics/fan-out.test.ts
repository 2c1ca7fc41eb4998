/** Many subscribers share the time slice. Their work advances a clock of the test, not real time. */
import { BehaviorSubject, type Observable, Subscription, merge, of, tap } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../../src/common/base/seeded-random.ts'
import * as rx from '../../../../src/index.ts'
import { AnyNews, AnyOnline, Online, Work, see, upTo, viewOf } from '../cluster.ts'
import { setUp } from '../working-nodes.ts'

/** Two slices at the start, a third until the watcher's turn, and one subscriber beyond each. */
const TURN_MS_MAX = 30

describe.each([undefined, 'bus' as const])('300 listeners of 4 ms, via %s,', (via) => {
  const Topic = rx.defineTopic({ name: 'topic', value: AnyNews.value, ...(via && { via }) })

  it('get their own copies in order, over many turns', () => {
    const { one, two, run, spend } = setUp(via === 'bus')
    const slow = tap<rx.TopicMessage>(() => spend(4))
    const ready = () => spend(4)
    const all = upTo(300).map(() => see(rx.listen(one, Topic, 'a', { ready }).pipe(slow)))
    expect(run(500)).toBeLessThan(TURN_MS_MAX)
    see(of({ n: 1 }, { n: [2] }).pipe(rx.publish(two, Topic, 'a', { headers: { h: 'x' } })))
    expect(run()).toBeLessThan(TURN_MS_MAX)
    const messages = all.map(({ values }) => values.map(({ msg }) => msg))
    expect(messages).toEqual(upTo(300).map(() => [{ n: 1 }, { n: [2] }]))
    const parts = all.flatMap(({ values: [flat, nested] }) => [
      flat!.msg,
      flat!.headers,
      (nested!.msg as { n: unknown }).n,
    ])
    expect(new Set(parts).size).toBe(900)
  })
})

it('300 listeners learn of a lost publisher over many turns', () => {
  const { one, two, run, spend, spent } = setUp()
  for (const _ of upTo(300)) see(rx.listen(one, AnyNews, '>', { missed: () => spend(4) }))
  see(of(1).pipe(rx.publish(two, AnyNews, 'a')))
  run()
  one.removePeer(2)
  expect([run() < TURN_MS_MAX, spent()]).toEqual([true, 1_200])
})

describe('subscribers of a presence', () => {
  const enter = (node: rx.ClusterNode, count: number, value: (n: number) => unknown = (n) => n) =>
    see(merge(...upTo(count).map((n) => of(value(n)).pipe(rx.track(node, AnyOnline, `${n}`)))))

  it.each([
    ['many', 100, 100],
    ['one', 1, 5_000],
  ])('get the state, joins and leaves over many turns, if there are %s', { tags: 'slow' }, (_, count, entries) => {
    const { one, two, run, spend } = setUp()
    const value = (given: unknown): given is number => (spend(0.1), typeof given === 'number')
    const watch = () => upTo(count).map(() => see(rx.presence(one, { ...Online, value })))
    const early = watch()
    run()
    const members = enter(two, entries)
    expect(run()).toBeLessThan(TURN_MS_MAX)
    const all = [...early, ...watch()]
    expect(run()).toBeLessThan(TURN_MS_MAX)
    expect(new Set(all.map(({ values }) => viewOf(values).length))).toEqual(new Set([entries]))
    members.subscription?.unsubscribe()
    expect(run()).toBeLessThan(TURN_MS_MAX)
    expect(all.flatMap(({ values }) => viewOf(values))).toEqual([])
  })

  it.each([{ flat: 1 }, { nested: [1] }])(
    'have their own copies of %j, also at a leave',
    (value) => {
      const { one, two, run } = setUp()
      const seen: unknown[] = []
      const spoil = (update: rx.PresenceUpdate) => {
        for (const change of update.type === 'changes' ? update.changes : []) {
          seen.push(structuredClone(change.value))
          Object.assign((change.value as typeof value).nested ?? (change.value as object), [2])
        }
      }
      for (const _ of upTo(2)) rx.presence(one, AnyOnline).subscribe(spoil)
      run()
      const member = enter(two, 1, () => value)
      run()
      member.subscription?.unsubscribe()
      run()
      expect(seen).toEqual([value, value, value, value])
    },
  )

  it('see an entry leave that their schema has stopped accepting', () => {
    const { one, two, run } = setUp()
    let isValid = true
    const seen = see(rx.presence(one, { ...Online, value: (n): n is number => isValid && n === 0 }))
    const member = enter(two, 1)
    run()
    isValid = false
    member.subscription?.unsubscribe()
    run()
    expect(seen.values.at(-1)).toMatchObject({ changes: [{ type: 'leave', value: 0 }] })
  })

  it.each(upTo(5))('end with the same view if they come, go and lag (seed %i)', { tags: 'slow' }, (seed) => {
    const { one, run, spend } = setUp()
    const random = seededRandom(seed)
    const pick = <T>(items: T[]) => items[Math.floor(random() * items.length)]!
    const members = upTo(8).map((key) => ({
      key,
      values: new BehaviorSubject(0),
      lifetime: Subscription.EMPTY,
    }))
    const watch = () => see(rx.presence(one, Online).pipe(tap(() => spend(4))))
    const all = upTo(60).map(watch)
    let steps = 0
    const change = () => {
      const member = pick(members)
      if (member.lifetime.closed)
        member.lifetime = member.values.pipe(rx.track(one, Online, `${member.key}`)).subscribe()
      else if (random() < 0.3) member.lifetime.unsubscribe()
      else member.values.next(steps)
      if (random() < 0.02) all.push(watch())
      if (random() < 0.01) pick(all).subscription?.unsubscribe()
    }
    run(50, () => void (steps++ < 1_000 && change()))
    const present = members.filter(({ lifetime }) => !lifetime.closed)
    for (const { values } of all.filter(({ subscription }) => !subscription?.closed)) {
      expect(viewOf(values)).toEqual(
        present.map((member) => `${member.key}=${member.values.value}`),
      )
      const refs = new Set<string>()
      const changes = values.flatMap<{ type: string; ref: string }>((update) =>
        update.type === 'state'
          ? update.entries.map((entry) => ({ type: 'join', ...entry }))
          : update.changes,
      )
      for (const { type, ref } of changes) {
        if (refs.has(ref) === (type === 'join')) throw new Error(`a ${type} is out of order`)
        if (type === 'leave') refs.delete(ref)
        else refs.add(ref)
      }
      // Slow subscribers get merged changes, or their list would grow without bound.
      expect(changes.length).toBeLessThan(500)
    }
  })

  it('do not delay those of another presence', () => {
    const { one, two, run, spend, spent } = setUp()
    for (const _ of upTo(300)) rx.presence(one, Online).subscribe(() => spend(4))
    const Other = { ...Online, name: 'other' }
    let seenAtMs = 0
    rx.presence(one, Other).subscribe(() => (seenAtMs = spent()))
    run()
    const startMs = spent()
    enter(two, 1)
    see(of(1).pipe(rx.track(two, Other, 'a')))
    run()
    expect(seenAtMs - startMs).toSatisfy((ms: number) => ms > 0 && ms < TURN_MS_MAX)
  })
})

describe.each<
  [
    string,
    (node: rx.ClusterNode) => Observable<unknown>,
    (node: rx.ClusterNode) => Observable<unknown>,
  ]
>([
  [
    'a message',
    (node) => rx.listen(node, AnyNews),
    (node) => of(1).pipe(rx.publish(node, AnyNews, 'a')),
  ],
  [
    'an entry',
    (node) => rx.presence(node, Online),
    (node) => of(1).pipe(rx.track(node, Online, 'a')),
  ],
])('a call behind %s', (_, watch, act) => {
  /** Returns how many subscribers of 4 ms each were served before the handler ran. */
  function servedFirst(subscribers: number) {
    const { one, two, run, spend } = setUp()
    let served = 0
    see(rx.handle(one, Work, () => served, { offer: true }))
    for (let n = 0; n < subscribers; n++) watch(one).subscribe(() => (spend(4), served++))
    see(rx.request(two, rx.oneOf(), Work, 0))
    run()
    served = 0
    see(act(two))
    const reply = see(rx.request(two, rx.oneOf(), Work, 0))
    run()
    expect(served).toBe(subscribers)
    return reply.values[0]?.msg
  }

  it('waits for its subscribers over several turns', () => expect(servedFirst(30)).toBe(30))
  it('passes subscribers that are far behind', () => expect(servedFirst(300)).toBeLessThan(50))
})

it('a reply that waits for listeners arrives although its provider closes', () => {
  const { one, two, run, spend } = setUp()
  const answer = () =>
    of(1).pipe(
      rx.publish(two, AnyNews, 'a'),
      tap(() => void two.close()),
    )
  see(rx.handle(two, Work, answer, { offer: true }))
  const all = upTo(30).map(() => see(rx.listen(one, AnyNews).pipe(tap(() => spend(4)))))
  run()
  const reply = see(rx.request(one, rx.oneOf(), Work, 0))
  run()
  expect([reply.end, all.flatMap(({ values }) => values).length]).toEqual(['complete', 30])
})
