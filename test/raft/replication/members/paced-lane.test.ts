/** A lane on a model of a link with a bandwidth and a round trip. The election timeout is 1 s. */
import { describe, expect, it } from 'vitest'
import { PacedLane, type Parcel } from '../../../../src/raft/replication/members/paced-lane.ts'
import { VirtualClock } from '../../../../src/testing/simulation/time/virtual-clock.ts'

const WINDOW_MAX = 1_000_000

class Link {
  readonly clock = new VirtualClock()
  /** What was posted, and how long it has waited for the wire and taken on it. */
  readonly posts: { name: unknown; bytes: number; atMs: number; queuedMs: number; hasReceipt: boolean }[] = []
  readonly lane: PacedLane
  bytesPerMs: number
  roundTripMs: number
  isDelivering = true
  moves = 0
  #freeMs = 0

  constructor(bytesPerMs: number, roundTripMs: number, canSplit = true) {
    this.bytesPerMs = bytesPerMs
    this.roundTripMs = roundTripMs
    this.clock.advanceTo(100_000)
    this.lane = new PacedLane({
      electionTimeoutMs: 1_000,
      windowBytesMax: WINDOW_MAX,
      nowMs: () => this.clock.nowMs,
      schedule: (work, delayMs) => {
        const timer = this.clock.at(this.clock.nowMs + delayMs, work)
        return { unsubscribe: () => timer.cancel() }
      },
      post: (msg, done) => {
        const [atMs, bytes] = [this.clock.nowMs, msg['bytes'] as number]
        this.#freeMs = Math.max(this.#freeMs, atMs) + bytes / this.bytesPerMs
        this.posts.push({ name: msg['name'], bytes, atMs, queuedMs: this.#freeMs - atMs, hasReceipt: done !== undefined })
        if (done) this.clock.at(this.#freeMs + this.roundTripMs, () => done(this.isDelivering))
      },
      split: ({ name, bytes }) => {
        let left = bytes as number
        const next = (bytesMax: number) => {
          const size = Math.min(left, bytesMax)
          left -= size
          return size === 0 ? undefined : parcel(name, size)
        }
        return canSplit ? next : undefined
      },
      onMoved: () => this.moves++,
    })
  }

  send(name: string, bytes = 0, isHeartbeat = false): this {
    this.lane.send(parcel(name, bytes), isHeartbeat)
    return this
  }

  /** Without a time, it runs until the link is idle. */
  run(ms = Infinity): this {
    const untilMs = this.clock.nowMs + ms
    while (this.posts.length < 20_000 && this.clock.step(untilMs)) expect([...this.lane.violations()]).toEqual([])
    if (ms < Infinity) this.clock.advanceTo(untilMs)
    return this
  }

  measured(): this {
    this.send('probe').run().send('probe').run().posts.length = 0
    return this
  }

  /** Returns how long a message takes. */
  transfer(bytes: number): number {
    const startMs = this.clock.nowMs
    return this.send('large', bytes).run().clock.nowMs - startMs
  }

  get names() {
    return [...new Set(this.posts.map(({ name }) => name))]
  }

  get windowBytes() {
    let bytes = NaN
    this.lane.whenEmpty((found) => (bytes = found))
    return bytes
  }
}

const parcel = (name: unknown, bytes: number): Parcel => ({ msg: { name, bytes }, bytes })
const FIRST_WINDOW = new Link(1, 1).windowBytes
const longestQueueMs = (posts: Link['posts']) => Math.max(...posts.map(({ queuedMs }) => queuedMs))

describe('a transfer', () => {
  const LINKS = [50, 200, 1_000].flatMap((speed) => [2, 100, 600].map((trip) => [speed, trip]))

  it.each(LINKS)('at %i kB/s and %i ms uses the link, and leaves room for heartbeats', (speed, trip) => {
    const link = new Link(speed, trip).measured()
    expect(link.transfer(20_000 * speed)).toBeLessThan(1.25 * 20_000 + 10 * trip)
    expect(link.posts.reduce((sum, { bytes }) => sum + bytes, 0)).toBe(20_000 * speed)
    expect(longestQueueMs(link.posts)).toBeLessThan(trip + 600)
    expect(longestQueueMs(link.posts.slice(link.posts.length / 2))).toBeLessThan(trip + 400)
    expect(link.moves).toBeGreaterThan(10)
  })

  it('follows a link that narrows, widens or becomes longer', () => {
    const link = new Link(500, 20).measured().send('endless', 1e9).run(5_000)
    for (const [bytesPerMs, roundTripMs] of [[50, 20], [500, 20], [500, 600]] as const) {
      Object.assign(link, { bytesPerMs, roundTripMs }).run(20_000).posts.length = 0
      const { posts } = link.run(10_000)
      expect(posts.reduce((sum, { bytes }) => sum + bytes, 0) / 10_000).toBeGreaterThan(bytesPerMs / 1.5)
      expect(longestQueueMs(posts)).toBeLessThan(roundTripMs + 400)
    }
  })

  it.each(LINKS)('at %i kB/s and %i ms follows the link to any other speed and length', { tags: 'slow' }, (speed, trip) => {
    for (const [bytesPerMs, roundTripMs] of LINKS as [number, number][]) {
      const link = new Link(speed, trip).measured().send('endless', 1e9).run(5_000)
      Object.assign(link, { bytesPerMs, roundTripMs }).run(40_000).posts.length = 0
      const { posts } = link.run(10_000)
      expect(posts.reduce((sum, { bytes }) => sum + bytes, 0) / 10_000).toBeGreaterThan(bytesPerMs / 1.5)
      expect(longestQueueMs(posts)).toBeLessThan(roundTripMs + 400)
      expect(Math.abs(link.lane.roundTripMs - roundTripMs)).toBeLessThan(20)
    }
  })

  it('of messages that cannot be split follows a link that becomes longer', () => {
    const link = new Link(500, 20, false).measured()
    for (let count = 0; count < 2_000; count++) link.send('whole', 16_000)
    Object.assign(link.run(5_000), { roundTripMs: 600 }).run(20_000).posts.length = 0
    expect((16_000 * link.run(10_000).posts.length) / 10_000).toBeGreaterThan(500 / 1.5)
  })

  it('on a wide link reaches the largest window in a few round trips, and reports no slowness', () => {
    const link = new Link(1e6, 10).measured()
    expect(link.transfer(5 * WINDOW_MAX)).toBeLessThan(150)
    expect([link.windowBytes, link.moves]).toEqual([WINDOW_MAX, 0])
  })

  it('begins with the first window again after a pause, or after a dead letter', () => {
    const [paused, failed] = [new Link(1e6, 10).measured(), new Link(1e6, 10).measured()]
    for (const link of [paused, failed]) link.transfer(5 * WINDOW_MAX)
    expect([4_000, 1_000, 4_999, 1].map((ms) => paused.run(ms).windowBytes)).toEqual([WINDOW_MAX, WINDOW_MAX, WINDOW_MAX, FIRST_WINDOW])
    Object.assign(failed, { isDelivering: false, roundTripMs: 500 }).transfer(1.1 * WINDOW_MAX)
    expect([failed.windowBytes, failed.moves]).toEqual([FIRST_WINDOW, 0])
  })
})

describe('a lane', () => {
  const blocked = () => new Link(1, 10, false).send('first', FIRST_WINDOW)

  it('keeps the order, and lets a heartbeat replace only one that waits directly before it', () => {
    const link = blocked().send('passes', 0, true).send('data', 1).send('old', 0, true).send('new', 0, true)
    link.send('vote').send('last', 0, true)
    expect(link.names).toEqual(['first', 'passes'])
    expect(link.run().names).toEqual(['first', 'passes', 'data', 'new', 'vote', 'last'])
  })

  it.each([
    [9_999, ['first', 'old', 'new']],
    [10_000, ['first', 'new']],
  ])('that is silent for %i ms sends %j', (ms, names) => {
    expect(blocked().run(1_000).send('old', 1).run(ms).send('new', 1).run().names).toEqual(names)
  })

  it('drops nothing while receipts arrive, however long it waits', () => {
    const link = new Link(50, 10).send('large', 1_000_000).send('old', 1).run(15_000).send('new', 1)
    expect(link.run().names).toEqual(['large', 'old', 'new'])
  })

  it('runs only the latest work, once, when nothing waits', () => {
    const link = blocked().send('data', 1)
    const ran: string[] = []
    for (const name of ['former', 'latest']) link.lane.whenEmpty(() => ran.push(`${name} ${link.names}`))
    link.run().send('more')
    expect(ran).toEqual(['latest first,data'])
  })

  it('sends and reports nothing once it is closed', () => {
    const link = blocked().send('data', 1)
    link.lane.close()
    expect([link.send('late').run().names, link.moves]).toEqual([['first'], 0])
  })

  it('sends small messages whole, and asks for few receipts', () => {
    const link = new Link(1e6, 10).measured()
    for (let count = 0; count < 100; count++) link.send('small', 100)
    expect([link.posts.length, link.posts.filter(({ hasReceipt }) => hasReceipt).length]).toEqual([100, 2])
  })

  it('knows the round trip from the second probe on, as the shortest of the last four', () => {
    const link = new Link(1e6, 0)
    const after = [900, 100, 300, 300, 300, 300, 50].map((roundTripMs) => {
      return Object.assign(link, { roundTripMs }).send('beat', 0, true).send('beat', 0, true).run(2_000).lane.roundTripMs
    })
    expect(after).toEqual([0, 100, 100, 100, 100, 300, 50])
    expect(link.posts.filter(({ hasReceipt }) => hasReceipt)).toHaveLength(7)
  })
})
