/** When the feeds of a topic fetch, whom they ask, and what they make of the answers. */
import { Subject, Subscription } from 'rxjs'
import { expect, it } from 'vitest'
import { ClusterError } from '../../../../src/common/model/cluster-error.ts'
import type { Bytes } from '../../../../src/services/flow/association/cells.ts'
import type { Mesh } from '../../../../src/services/flow/association/mesh.ts'
import { TimeSlicer } from '../../../../src/services/flow/time-slicer.ts'
import { Feed } from '../../../../src/services/flow/retained/feeds/feed.ts'
import {
  type Fetched,
  type FetchRequest,
  differing,
  sumsOf,
} from '../../../../src/services/flow/retained/fetching/fetch.ts'
import { Watermarks } from '../../../../src/services/flow/retained/feeds/watermarks.ts'
import { FetchRounds } from '../../../../src/services/flow/retained/fetching/fetch-rounds.ts'
import { manualTime, upTo } from '../manual-time.ts'
import { entry, hostOf, listenerOf, processOf } from './entries.ts'

const cellOf = (...fields: unknown[]) => Buffer.from(JSON.stringify(fields))
const fetched = (pid: number, stamp: number, ageMs = 0): Fetched => [
  pid,
  processOf(pid),
  ageMs,
  cellOf('t', 'a', 0, {}, stamp),
]

function setUp(keepers = [2]) {
  const time = manualTime()
  const events: string[] = []
  const fetches: { pid: number; request: FetchRequest; atMs: number; values: Subject<Fetched> }[] = []
  const host = {
    ...hostOf(),
    name: 'lines',
    keepers: new Map(keepers.map((pid) => [pid, processOf(pid)])),
    clock: 0,
    schedule: (feed: Feed) => fetchRounds.schedule(feed),
    fetch: (pid: number, request: FetchRequest) => {
      const values = new Subject<Fetched>()
      fetches.push({ pid, request, atMs: time.nowMs, values })
      return values
    },
    witness: (stamp: number) => void (host.clock = stamp),
    onFinished: (_: Feed, mustAnnounce: boolean) => void (mustAnnounce && events.push('caught up')),
    feedsCovering: () => [],
    losses: { evicted: () => {} },
  }
  const mesh = {
    environment: { ...time.environment, warn: (text: string) => events.push(text) },
    peers: new Map(),
    limits: { maxMessageBytes: 1_024 + 8 },
    slicer: new TimeSlicer(time.environment),
    codec: { decode: ({ memory }: Bytes) => JSON.parse(Buffer.from(memory).toString()) },
    listen: () => ({ badMessage: (pid: number, text: string) => events.push(`${pid}: ${text}`) }),
  }
  const fetchRounds: FetchRounds = new FetchRounds(host, mesh as unknown as Mesh)
  const follow = (pattern = '>') => {
    const [feed, lifetime, listener] = [new Feed(host, pattern, 0), new Subscription(), listenerOf()]
    feed.join(listener, () => true)
    fetchRounds.add(feed, lifetime)
    return { feed, lifetime, listener }
  }
  /** Returns the fetches that have begun since the last call. */
  const take = () => (time.run(), fetches.splice(0))
  const answer = (fetch: (typeof fetches)[number] | undefined, ...entries: Fetched[]) => {
    const { pid, values } = fetch!
    for (const value of [[pid, processOf(pid), 100] as const, ...entries]) values.next(value)
    values.complete()
  }
  return { time, host, events, follow, take, answer }
}

it('the first fetch round asks all keepers for a count, then one and then the others for entries, and merges their entries with its own in order', () => {
  const { time, host, events, follow, take, answer } = setUp([2, 3])
  const own = entry(5, 2)
  host.history.add(own)
  const { feed, listener } = follow('a')
  for (const pid of [1, 4]) feed.targets.want(pid)
  const counts = take()
  expect(counts.map(({ pid, request }) => [pid, request])).toEqual(
    [2, 3, 4].map((pid) => [pid, ['lines', 'a', sumsOf([own]), undefined, undefined, true]]),
  )
  host.history.forget('a')
  host.history.add(entry(5, 4, 2))
  for (const [at, { pid, values }] of counts.entries()) {
    values.next([pid, processOf(pid), 100, undefined, 0, at < 2 ? 1 : 0])
    values.complete()
  }
  const first = take()
  answer(first[0], fetched(2, 3, 250), fetched(2, 8, 60_000))
  const others = take()
  expect([...first, ...others].map(({ pid, request }) => [pid, request[2]])).toEqual([
    [2, sumsOf([own])],
    [3, sumsOf([own, entry(2, 3), entry(5, 4)])],
  ])
  expect(listener.take()).toBe('')
  answer(others[0], fetched(3, 1), fetched(2, 3))
  // Node 4 is no keeper, so others cannot ask it.
  expect([listener.take(), host.clock, events]).toEqual(['(1) (2) (3) (4) ready', 4, ['caught up']])
  expect([host.entriesOf()[2]?.bornMs, take(), time.tasks.size]).toEqual([750, [], 0])
})

it('a later fetch round waits for the running one, asks only who is wanted, and announces new entries', () => {
  const { events, follow, take, answer } = setUp([2, 3])
  const { feed, listener } = follow()
  const first = take()
  feed.targets.want(3)
  expect(take()).toEqual([])
  for (const fetch of first) answer(fetch)
  const second = take()
  answer(second[0], fetched(3, 1))
  expect([second.map(({ pid }) => pid), listener.take(), events]).toEqual([
    [3],
    'ready (1)',
    ['caught up'],
  ])
})

it('a silent keeper holds up listeners for 5 s after its last value', () => {
  const { time, follow, take } = setUp()
  const { listener } = follow()
  const [fetch] = take()
  time.run(4_000)
  fetch?.values.next([2, processOf(2), 100])
  fetch?.values.next(fetched(2, 1))
  time.run(4_999)
  expect(listener.take()).toBe('')
  time.run(1)
  expect(listener.take()).toBe('(1) ready')
})

it('a keeper that fails is asked again after 1 to 8 s, and after 1 s once it has answered', () => {
  const { time, events, follow, take, answer } = setUp()
  const { feed } = follow()
  let [fetch] = take()
  const fail = () => {
    const failedMs = time.nowMs
    fetch?.values.error(new ClusterError('PEER_DOWN', 'away'))
    time.run()
    time.step()
    ;[fetch] = take()
    return fetch!.atMs - failedMs
  }
  expect(upTo(5).map(fail)).toEqual([1_000, 2_000, 4_000, 8_000, 8_000])
  answer(fetch)
  feed.targets.want(2)
  ;[fetch] = take()
  expect([fail(), events]).toEqual([1_000, []])
})

it('a keeper that has left is not asked again', () => {
  const { time, host, follow, take } = setUp()
  follow()
  take()[0]?.values.error(new Error('gone'))
  host.keepers.clear()
  time.run(20_000)
  expect(take()).toEqual([])
})

it.each(['REMOTE_ERROR', 'REPLY_INVALID', 'NOT_DELIVERED'] as const)(
  '%s causes one warning',
  (code) => {
    const { events, follow, take } = setUp([2, 3])
    follow()
    for (const { values } of take()) values.error(new ClusterError(code, 'no'))
    expect(events).toEqual([
      'the retained messages of topic "lines" cannot be fetched from node 2: no',
    ])
  },
)

it.each([
  ['no cell', undefined],
  ['no list', Buffer.from('7')],
  ['no stamp', cellOf('t', 'a', 0, {})],
  ['a wildcard', cellOf('t', '*', 0, {}, 1)],
  ['bad headers', cellOf('t', 'a', 0, 7, 1)],
  ['a bad stamp', cellOf('t', 'a', 0, {}, 1.5)],
  ['a bad predecessor', cellOf('t', 'a', 0, {}, 1, -1)],
])('an entry with %s is reported, and the next is kept', (_, cell) => {
  const { events, follow, take, answer } = setUp()
  const { listener } = follow()
  answer(take()[0], [5, processOf(5), 0, cell] as Fetched, fetched(2, 2))
  expect([events, listener.take()]).toEqual([['2: a retained message is malformed'], '(2) ready'])
})

it('32 fetch rounds run at a time, first ones before others, and none of a feed that has ended', () => {
  const { time, follow, take, answer } = setUp()
  const old = follow('old')
  answer(take()[0])
  const feeds = upTo(32).map((index) => (time.run(), follow(`${index}`)))
  time.run()
  old.feed.targets.want(3)
  follow('ended').lifetime.unsubscribe()
  follow('new')
  const running = take()
  const next = () => take().map(({ request }) => request[1])
  expect(running).toHaveLength(32)
  feeds[0]?.lifetime.unsubscribe()
  expect([running[0]?.values.observed, next()]).toEqual([false, ['new']])
  running[1]?.values.error(new Error('gone'))
  expect(next()).toEqual(['old'])
  for (const { lifetime } of [...feeds, old]) lifetime.unsubscribe()
  expect(time.tasks.size).toBe(1)
})

it('feeds share fetch requests as far as a message has room', () => {
  const { follow, take, answer } = setUp()
  const listeners = [...'abcdef'].map((pattern) => follow(pattern).listener)
  const patternsOf = ({ request: [, pattern, , more = ''] }: { request: FetchRequest }) =>
    `${pattern} ${more}`.trim()
  const first = take()
  first[0]?.values.next([2, processOf(2), 100, undefined, 0])
  first[0]?.values.next(fetched(2, 1))
  first[0]?.values.complete()
  const rest = take()
  expect([first.map(patternsOf), rest.map(patternsOf), listeners[0]?.take()]).toEqual([
    ['a b c d'],
    ['e f'],
    '',
  ])
  for (const fetch of rest) answer(fetch)
  expect(listeners.map((one) => one.take())).toEqual(['(1) ready', ...upTo(5).map(() => 'ready')])
})

it('fetch rounds begin over several turns if they take time', () => {
  const { time, host, follow, take } = setUp([])
  const { fetch } = host
  let begun = 0
  host.fetch = (pid, request) => (time.block(20), begun++, fetch(pid, request))
  for (const index of upTo(20)) follow(`${index}`).feed.targets.want(2 + index)
  time.runMicrotasks()
  expect(begun).toBeLessThan(10)
  expect(take()).toHaveLength(20)
})

it('a fetch leaves out the buckets of subjects in which both sides agree', () => {
  const entries = upTo(64).map((index) => entry(2, index + 1, 0, { subject: `s${index}` }))
  const sums = sumsOf(entries)
  expect([sums.length, differing(entries, sums), differing(entries, [])]).toEqual([4, [], entries])
  for (const [at, { subject, stamp }] of entries.entries()) {
    for (const other of [entry(2, 99, 0, { subject }), entry(3, stamp, 0, { subject })]) {
      const sent = differing(entries.with(at, other), sums)
      expect([sent.includes(other), sent.length < 32]).toEqual([true, true])
    }
  }
  expect(
    [0, 1, 17, 2_000].map((count) => sumsOf(upTo(count).map(() => entries[0]!)).length),
  ).toEqual([0, 1, 2, 64])
})

it('watermarks outlive a forgotten subject, and keep the 1,024 latest publishers', () => {
  const watermarks = new Watermarks()
  for (const one of [entry(2, 7), entry(2, 6), entry(2, 5, 0, { subject: 'b' })]) watermarks.set(one)
  const of = (subject: string) => watermarks.of(entry(2, 0, 0, { subject }))
  expect(['a', 'b', 'c'].map(of)).toEqual([7, 5, 0])
  watermarks.forget('a')
  expect(['a', 'b', 'c'].map(of)).toEqual([7, 5, 7])
  watermarks.forget('b')
  expect(of('b')).toBe(7)
  for (const index of upTo(1_025)) watermarks.set(entry(10 + index, index === 1 ? 1 : 9))
  watermarks.forget('a')
  expect([10, 11, 12, 1_034].map((pid) => watermarks.of(entry(pid, 0)))).toEqual([9, 0, 9, 9])
})
