/** How a feed joins fetched and live entries. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { Incarnation } from '../../../../src/common/model/envelope.ts'
import type { Entry } from '../../../../src/services/flow/retained/history/entry.ts'
import { Feed } from '../../../../src/services/flow/retained/feeds/feed.ts'
import type { Retention } from '../../../../src/services/flow/retained/history/history.ts'
import { Watermarks } from '../../../../src/services/flow/retained/feeds/watermarks.ts'
import { upTo } from '../manual-time.ts'
import { entry, hostOf, listenerOf, processOf } from './entries.ts'

function loading(limits?: Partial<Retention>, clock = 0) {
  const state = { scheduled: 0 }
  const host = { ...hostOf(limits), schedule: () => void state.scheduled++ }
  const feed = new Feed(host, '>', clock)
  const join = (isActive = true) => {
    const listener = listenerOf()
    feed.join(listener, () => isActive)
    return listener
  }
  /** @param answers the clock of each node that has answered */
  const finish = (
    entries: Entry[] = [],
    answers: Record<number, number> = {},
    failed: number[] = [],
  ) => {
    const pids = Object.keys(answers).map(Number)
    feed.targets.wanted.clear()
    const clocks = new Map(pids.map((pid) => [processOf(pid), answers[pid]!]))
    return feed.finish({
      entries,
      clocks,
      asked: new Set([...pids, ...failed]),
      failed: new Set(failed),
    })
  }
  const receive = (...entries: Entry[]) => entries.forEach((one) => feed.receive(one))
  return { host, feed, state, join, finish, receive, listener: join() }
}

function loaded(limits?: Partial<Retention>, clock = 0) {
  const all = loading(limits)
  all.finish([], { 2: clock, 3: clock })
  expect([all.listener.take(), all.feed.needsFetchRound]).toEqual(['ready', false])
  return all
}

describe('the first fetch round', () => {
  it('is replayed, followed by ready and by what has come live meanwhile, once', () => {
    const { feed, listener, finish, receive } = loading()
    receive(entry(2, 3, 2), entry(2, 0), entry(2, 5, 4))
    expect([listener.take(), feed.needsFetchRound, feed.targets.wanted.size]).toEqual(['', true, 0])
    const fetched = [1, 2, 3, 4, 5, 6, 7].map((stamp) => entry(2, stamp, stamp - 1))
    expect(finish(fetched, { 2: 7 })).toBe(false)
    expect(listener.take()).toBe('(1) (2) ready 3 0 4 5 6 7')
  })

  it('is not replayed to a listener that has left', () => {
    const { join, finish, receive } = loading()
    const gone = join(false)
    finish([entry(2, 1)], { 2: 1 })
    receive(entry(2, 2, 1))
    expect(gone.take()).toBe('')
  })

  it('has the entries of this node from before the feed, and later ones come live', () => {
    const { host, listener, finish, receive } = loading({}, 5)
    for (const published of [entry(1, 5), entry(1, 6, 5)]) host.history.add(published)
    finish([entry(1, 5), entry(1, 6, 5)])
    expect(listener.take()).toBe('(5) ready')
    receive(entry(1, 6, 5))
    expect(listener.take()).toBe('6')
  })

  it('keeps a report of a gap in its place', () => {
    const { feed, listener, finish, receive } = loading()
    receive(entry(2, 1))
    feed.interrupted({ pid: 2, reason: 'lost' })
    finish([], { 2: 0 })
    expect(listener.take()).toBe('ready 1 lost:2')
  })
})

describe('a late listener', () => {
  it('gets what has passed, with its gaps but without tombstones, and what follows until it leaves', () => {
    const { host, feed, join, finish, receive, listener } = loading()
    const cleared = entry(3, 9, 0, { subject: 'b', isTombstone: true })
    finish([entry(2, 2, 1), entry(2, 3, 2), entry(2, 5, 4), cleared], { 2: 9, 3: 9 })
    host.history.add(entry(2, 10, 5))
    const late = join()
    receive(entry(2, 10, 5))
    feed.listeners.remove(late)
    receive(entry(2, 11, 10))
    expect(late.take()).toBe('(2) (3) lost:2 (5) ready 10')
    expect(listener.take()).toMatch(/ready 10 11$/)
  })
})

describe('a live entry', () => {
  it('passes once, and is kept unless it has no stamp', () => {
    const { host, listener, receive } = loaded()
    receive(entry(2, 1), entry(2, 1), entry(2, 0), entry(2, 0), entry(2, 2, 1))
    expect([listener.take(), host.entriesOf().map(({ stamp }) => stamp)]).toEqual([
      '1 0 0 2',
      [1, 2],
    ])
  })

  it('follows one from before the first fetch round without a fetch or a report', () => {
    const { feed, listener, receive } = loaded({}, 5)
    receive(entry(2, 6, 5))
    expect([listener.take(), feed.needsFetchRound]).toEqual(['6', false])
  })

  it('behind a gap holds up its publisher only, until a fetch round has filled the gap', () => {
    const { feed, state, listener, finish, receive } = loaded()
    receive(entry(2, 3, 2), entry(2, 0), entry(3, 4), entry(2, 5, 0, { subject: 'b' }))
    expect([listener.take(), [...feed.targets.wanted], state.scheduled]).toEqual(['4', [2], 1])
    feed.targets.wanted.clear()
    expect(feed.needsFetchRound).toBe(true)
    const fetched = [entry(2, 2), entry(2, 3, 2), entry(2, 4, 3), entry(2, 6, 4), entry(2, 7, 6)]
    expect(finish(fetched, { 2: 7 })).toBe(true)
    expect([listener.take(), feed.needsFetchRound]).toEqual(['(2) 3 0 (4) 5 (6) (7)', false])
  })

  it('behind a gap that no fetch round fills follows a report, and brings others nothing', () => {
    const { listener, finish, receive } = loaded()
    receive(entry(2, 3, 2))
    expect([finish([], { 2: 3 }), listener.take()]).toEqual([false, 'lost:2 3'])
  })

  it('is buffered again if the fetch round has not asked its publisher', () => {
    const { feed, listener, finish, receive } = loaded()
    receive(entry(2, 3, 2))
    finish([], { 3: 3 })
    expect([listener.take(), [...feed.targets.wanted]]).toEqual(['', [2]])
  })

  it('of a silent publisher counts as replayed, and others may lack it', () => {
    const { listener, finish, receive } = loaded()
    receive(entry(2, 3, 2), entry(2, 0))
    expect([finish([], {}, [2]), listener.take()]).toEqual([true, 'lost:2 (3) 0'])
  })

  it.each([
    ['a keeper', entry(2, 1), [], false],
    ['a silent keeper', entry(3, 1), [3], true],
    ['a node that has left', entry(4, 1), [], true],
    ['a former process', entry(2, 1, 0, { incarnation: 'former' as Incarnation }), [], true],
    ['a node that retains nothing', entry(4, 0), [], false],
    ['this node', entry(1, 1), [], false],
  ])(
    'that %s has sent during the first fetch round is announced if nobody else supplies it',
    (_, live, failed, isOrphan) => {
      const { finish, receive } = loading()
      receive(live)
      expect(finish([], {}, failed)).toBe(isOrphan)
    },
  )

  it('of this node never waits for a fetch', () => {
    const { feed, listener, receive } = loaded()
    receive(entry(1, 3, 2))
    expect([listener.take(), feed.needsFetchRound]).toEqual(['lost:1 3', false])
  })
})

describe('an entry that a third node supplies', () => {
  it('does not overtake its publisher, unless that is silent', () => {
    const { listener, finish } = loaded({}, 1)
    const supplied = [entry(2, 1), entry(2, 2, 1), entry(2, 3, 2)]
    finish(supplied, { 3: 9 })
    expect(listener.take()).toBe('(1)')
    finish([], {}, [2])
    finish(supplied.slice(0, 2), { 3: 9 })
    expect(listener.take()).toBe('(2)')
    expect([finish(supplied, { 2: 2, 3: 9 }), listener.take()]).toEqual([false, ''])
  })

  it('passes if its publisher has left, and waits again when that is back', () => {
    const { host, listener, finish } = loaded()
    finish([], {}, [2])
    host.keepers.delete(2)
    finish([entry(2, 1)], { 3: 9 })
    host.keepers.set(2, processOf(2))
    finish([entry(2, 2, 1)], { 3: 9 })
    expect(listener.take()).toBe('(1)')
  })

  it('does not bring back a subject that was evicted, but completes one that is kept', () => {
    const { host, feed, listener, finish, receive } = loaded({}, 9)
    receive(entry(2, 2, 1), entry(2, 3, 0, { subject: 'b' }))
    host.history.forget('b')
    feed.forgetSubject('b')
    finish([entry(2, 1), entry(2, 3, 0, { subject: 'b' })], { 3: 9 })
    expect([listener.take(), host.entriesOf().map(({ stamp }) => stamp)]).toEqual(['2 3', [1, 2]])
  })
})

describe('publishers that have gone', () => {
  /** Each of the pids from 10 on publishes once, with its pid as the stamp. */
  const jobs = (count: number, subject = 'a') => upTo(count).map((at) => entry(10 + at, 10 + at, 0, { subject }))

  it.each([1, 3])('leave a watermark per retained message, and running ones keep theirs, with retain: %i', (count) => {
    const { receive } = loaded({ count })
    const retire = vi.spyOn(Watermarks.prototype, 'retire')
    onTestFinished(() => retire.mockRestore())
    receive(entry(2, 1), ...jobs(200), entry(2, 0))
    const watermarks = retire.mock.contexts[0] as Watermarks
    expect(watermarks.sizeOf('a')).toBe(count + 1)
    expect(watermarks.of(entry(2, 0))).toBe(1)
  })

  it('have nothing emitted twice, and hide neither a slow clock nor a subject that comes late', () => {
    const { host, listener, finish, receive } = loaded({ count: 2 })
    receive(...jobs(50))
    listener.take()
    receive(entry(20, 20), entry(4, 5))
    finish([entry(30, 29, 0, { subject: 'b' }), entry(30, 30)], { 3: 99 })
    expect([listener.take(), host.history.has('b')]).toEqual(['5 (29)', true])
  })

  it('have all their retained messages replayed, however many they are', () => {
    const { join, receive } = loaded({ count: 2_000, bytes: 2 ** 21 })
    receive(...jobs(1_500))
    expect(join().take().split(' ')).toHaveLength(1_501)
  })
})

describe('an interruption', () => {
  it.each([
    [2, 'lost', [2]],
    [4, 'lost', []],
    [4, 'dropped', [4]],
  ] as const)(
    'of node %i as %s is reported at once, and asks the nodes %j',
    (pid, reason, wanted) => {
      const { feed, state, listener, finish, receive } = loaded()
      feed.interrupted({ pid, reason })
      receive(entry(pid, 1))
      feed.interrupted({ pid, reason })
      expect([listener.take(), [...feed.targets.wanted], state.scheduled > 0]).toEqual([
        `${reason}:${pid}`,
        wanted,
        true,
      ])
      finish()
      expect(listener.take()).toBe(`1 ${reason}:${pid}`)
    },
  )

  it('is reported once for all that exceeds retainBytes while it is buffered', () => {
    const { feed, listener, finish, receive } = loading({ bytes: 2 * 513 })
    receive(...[1, 2, 3, 4, 5].map((stamp) => entry(2, stamp, stamp - 1)))
    expect([...feed.targets.wanted]).toEqual([2])
    finish([], { 2: 0 })
    expect(listener.take()).toBe('ready 1 2 dropped:2')
    receive(entry(2, 6, 5))
    finish([], { 2: 6 })
    expect(listener.take()).toBe('lost:2 6')
  })
})

it.each([
  [1, '5 7 0 3'],
  [2, '5 4 7 0 3'],
])('with retain: %i, listeners get %s, so that one value never goes back', (count, expected) => {
  const { feed, listener, receive } = loaded({ count })
  receive(entry(2, 5), entry(3, 4), entry(3, 6, 4, { isTombstone: true }), entry(2, 7, 5))
  receive(entry(2, 0))
  feed.forgetSubject('a')
  receive(entry(4, 3))
  expect(listener.take()).toBe(expected)
})
