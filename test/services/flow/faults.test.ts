/** The table of faults in the manual: each test is a row, with all four features. */
import { NEVER, Subject, concat, finalize, interval, map, of, range, throwError, timer } from 'rxjs'
import { describe, expect, it } from 'vitest'
import {
  type Missed,
  createValve,
  handle,
  listen,
  observe,
  oneOf,
  presence,
  publish,
  request,
  serve,
  synced,
  track,
} from '../../../src/index.ts'
import type { World } from '../../../src/testing.ts'
import { withoutChannels } from '../../node/without-channels.ts'
import { World as MemoryWorld } from '../../node/world.ts'
import {
  AnyNews,
  AnyOnline,
  AnyWork,
  Anything,
  News,
  Numbers,
  type On,
  Online,
  Work,
  cluster,
  see,
  upTo,
  viewOf,
} from './cluster.ts'

const offer = { offer: true }
const msgs = ({ values }: { values: { msg: unknown }[] }) => values.map(({ msg }) => msg)

/** Node 2 provides all four, and node 1 uses them. A request is answered after its value in ms. */
function provide(on: On, tornDown: string[] = []) {
  const noting = (name: string) => finalize<number>(() => tornDown.push(name))
  return {
    served: on(2, (node) => serve(node, Numbers, () => interval(100).pipe(noting('stream')))),
    handled: on(2, (node) =>
      handle(
        node,
        Work,
        ({ msg }) =>
          timer(msg).pipe(
            map(() => 2),
            noting('request'),
          ),
        offer,
      ),
    ),
    published: on(2, (node) => interval(100).pipe(publish(node, News, 'a'))),
    tracked: on(2, (node) => of(2).pipe(track(node, Online, 'two'))),
  }
}

function allFour(body: (all: ReturnType<typeof start>, world: World, on: On) => void) {
  cluster((on, world) => body(start(on), world, on))
}

function start(on: On) {
  const [tornDown, missed] = [[] as string[], [] as Missed[]]
  const heard = on(1, (node) => listen(node, News, 'a', { missed: (gap) => missed.push(gap) }))
  const present = on(1, (node) => presence(node, Online))
  return {
    ...{ tornDown, missed, heard, present, view: () => viewOf(present.values) },
    ...provide(on, tornDown),
    dead: on(2, (node) => node.deadLetters),
    stream: on(1, (node) => observe(node, 2, Numbers, 0)),
    reply: on(1, (node) => request(node, oneOf(), Work, 20_000, { timeoutMs: 60_000 }), 500),
  }
}

const keyed = (on: On, pid: number) =>
  upTo(8).map((key) => on(pid, (node) => request(node, oneOf({ key: `${key}` }), Work, 0), 20))

describe('streams, topics, services and presence', () => {
  it('unsubscribed: the other end follows', () =>
    allFour((all, world) => {
      for (const one of [all.stream, all.heard, all.reply, all.tracked])
        one.subscription?.unsubscribe()
      world.run(1_010)
      expect([all.tornDown, all.view()]).toEqual([['stream', 'request'], []])
      expect(world.node(2).stats().flow).toMatchObject({ unheard: 10, streamsServed: 0 })
    }))

  it('peer away: everything waits, and new calls avoid it unless it has their key', () =>
    allFour((all, world, on) => {
      on(3, (node) => handle(node, Work, () => 3, offer))
      const owners = keyed(on, 1).flatMap(msgs)
      expect(new Set(owners).size).toBe(2)
      world.partition([1, 3], [2])
      world.inject('reset 1-2')
      world.run(1_000)
      const others = upTo(4).map(() => on(1, (node) => request(node, oneOf(), Work, 0), 0))
      const again = keyed(on, 1)
      expect(others.flatMap(msgs)).toEqual([3, 3, 3, 3])
      world.heal()
      world.run(20_000)
      expect(again.flatMap(msgs)).toEqual(owners)
      expect(all.stream.values.slice(0, 200)).toEqual(upTo(200))
      expect(msgs(all.heard).slice(0, 200)).toEqual(upTo(200))
      expect([msgs(all.reply), all.present.values.length, all.missed]).toEqual([[2], 2, []])
    }))

  it.each(['partition 1,3|2', 'cut 1>2', 'cut 2>1'])('peer lost by %s, and healed', (fault) =>
    allFour((all, world, on) => {
      on(3, (node) => handle(node, Work, () => 3, offer))
      on(1, (node) => of(1).pipe(track(node, Online, 'one')))
      const otherSide = on(2, (node) => presence(node, Online))
      const local = on(2, (node) => listen(node, News))
      const owners = keyed(on, 1).flatMap(msgs)
      world.inject(fault)
      world.run(14_000)
      expect([all.stream.end, all.reply.end]).toEqual(['PEER_DOWN', 'PEER_DOWN'])
      expect(all.tornDown.slice(-2)).toEqual(['stream', 'request'])
      expect([all.view(), viewOf(otherSide.values)]).toEqual([['one=1'], ['two=2']])
      expect(local.values.length).toBeGreaterThan(139)
      expect(all.dead.values.map(({ envelope }) => envelope.msg)).toContainEqual({
        topic: 'news',
        subject: 'a',
        value: all.heard.values.length,
      })
      expect(
        [keyed(on, 1), keyed(on, 2)].map((calls) => calls.flatMap(msgs)[owners.indexOf(2)]),
      ).toEqual([3, 2])

      world.heal()
      world.run(6_000)
      expect(all.missed).toMatchObject(upTo(2).map(() => ({ pid: 2, reason: 'lost' })))
      expect(msgs(all.heard).slice(0, 200)).toEqual(upTo(200))
      expect([all.view(), keyed(on, 1).flatMap(msgs)]).toEqual([['one=1', 'two=2'], owners])
      expect(on(1, (node) => observe(node, 2, Numbers, 0), 250).values).toEqual([0, 1])
    }),
  )

  it('peer killed: lost after the grace period', () =>
    allFour((all, world) => {
      world.crash(2)
      world.run(4_900)
      expect([all.stream.end, all.view()]).toEqual(['open', ['two=2']])
      world.run(200)
      expect([all.stream.end, all.reply.end, all.view()]).toEqual(['PEER_DOWN', 'PEER_DOWN', []])
    }))

  it('peer restarted: lost at once, and back at its first use', () =>
    allFour((all, world, on) => {
      world.crash(2)
      world.restart(2)
      world.run(100)
      expect([all.stream.end, all.reply.end, all.view()]).toEqual(['PEER_DOWN', 'PEER_DOWN', []])
      provide(on)
      world.run(50)
      expect([all.view(), msgs(all.heard).at(-1), all.missed.length]).toEqual([['two=2'], 0, 1])
    }))

  it('peer removed: lost at once, and back when it is added', () =>
    allFour((all, world) => {
      world.as(1, (node) => node.removePeer(2))
      world.run(1)
      expect([all.stream.end, all.reply.end, all.view()]).toEqual(['PEER_DOWN', 'PEER_DOWN', []])
      world.as(1, (node) => node.addPeer(2))
      world.run(100)
      expect([all.view(), all.tornDown]).toEqual([['two=2'], ['stream', 'request']])
    }))

  it('peer closes: it answers running requests, and nothing is missed', () =>
    allFour((all, world, on) => {
      all.reply.subscription?.unsubscribe()
      const running = on(1, (node) => request(node, oneOf(), Work, 300))
      world.as(2, (node) => void node.close())
      world.run(300)
      expect([all.stream.end, msgs(running), all.view(), all.missed]).toEqual([
        'PEER_DOWN',
        [2],
        [],
        [],
      ])
      expect([msgs(all.heard), all.dead.values]).toEqual([all.published.values, []])
      for (const { end } of [all.served, all.handled, all.published, all.tracked])
        expect(end).toBe('complete')
    }))

  it('own node closes', () =>
    allFour((all, world, on) => {
      world.as(1, (node) => void node.close())
      world.run(50)
      const ends = [all.stream, all.heard, all.reply, all.present].map(({ end }) => end)
      expect(ends).toEqual(['CLOSED', 'complete', 'CLOSED', 'complete'])
      expect(all.tornDown).toEqual(['stream', 'request'])
      world.as(3, (node) => void node.close())
      for (const pid of [1, 3]) {
        expect(on(pid, (node) => observe(node, 2, Numbers, 0)).end).toBe('CLOSED')
        expect(on(pid, synced).end).toBe('CLOSED')
        expect(on(pid, (node) => serve(node, Numbers, () => [])).end).toBe('complete')
      }
    }))

  /** Each feature gets 1, and then `second`. */
  function withSecond(on: On, second: Parameters<typeof concat<[unknown]>>[0]) {
    const rejected: string[] = []
    const options = {
      rejected: ({ issues }: { issues: readonly string[] }) => rejected.push(...issues),
    }
    const source = concat(of(1), second)
    const [heard, present] = [
      on(1, (node) => listen(node, News, '>', options)),
      on(1, (node) => presence(node, Online, options)),
    ]
    const dead = on(2, (node) => node.deadLetters)
    on(2, (node) => serve(node, Anything, () => source))
    on(2, (node) => handle(node, AnyWork, () => second, offer))
    const stream = on(1, (node) => observe(node, 2, Numbers, 0))
    const ends = [
      stream,
      on(2, (node) => source.pipe(publish(node, AnyNews, 'a'))),
      on(1, (node) => request(node, oneOf(), Work, 0)),
      on(2, (node) => source.pipe(track(node, AnyOnline, 'two'))),
    ].map(({ end }) => end)
    expect([stream.values, msgs(heard)]).toEqual([[1], [1]])
    return { ends, rejected, view: viewOf(present.values), dead: dead.values.map(({ reason }) => reason) }
  }

  it('source or handler fails', () =>
    cluster((on) => {
      const { ends, view } = withSecond(
        on,
        throwError(() => Object.assign(new Error('x'), { code: 'MINE' })),
      )
      expect(ends).toEqual(['REMOTE_ERROR MINE', 'MINE', 'REMOTE_ERROR MINE', 'MINE'])
      expect(view).toEqual([])
    }))

  it('schema mismatch', () =>
    cluster((on) => {
      const { ends, rejected, view } = withSecond(on, of('text'))
      expect(view).toEqual([])
      expect(ends).toEqual(['REPLY_INVALID', 'complete', 'REPLY_INVALID', 'open'])
      expect(rejected).toEqual(upTo(2).map(() => 'msg: expected number, got "text"'))
      on(3, (node) => serve(node, { ...Numbers, request: Work.request }, () => []))
      on(3, (node) => handle(node, Work, () => 1))
      expect(on(1, (node) => observe(node, 3, Numbers, 'a')).end).toBe(
        'REMOTE_ERROR REQUEST_INVALID',
      )
      expect(on(3, (node) => request(node, 3, AnyWork, 'a')).end).toBe(
        'REMOTE_ERROR REQUEST_INVALID',
      )
    }))

  it.each([
    ['not-encodable', new Set()],
    ['too-large', 'x'.repeat(3_000)],
    ['too-complex', upTo(1_100).fill(0)],
  ])('a value that is %s', (reason, value) =>
    cluster(
      (on) => {
        const { ends, dead, view } = withSecond(on, of(value))
        expect(view).toEqual(['two=1'])
        expect(ends).toEqual([
          'REMOTE_ERROR NOT_DELIVERED',
          'complete',
          'REMOTE_ERROR REPLY_NOT_SENT',
          'open',
        ])
        expect(dead).toEqual([reason, reason])
        expect(on(1, (node) => request(node, oneOf(), AnyWork, value)).error?.cause).toMatchObject({
          reason,
        })
      },
      { limits: { maxMessageBytes: 2_048, maxMessageValues: 1_024 } },
    ),
  )

  it('slow receiver', () =>
    cluster(
      (on, world) => {
        const all = start(on)
        const valve = createValve()
        const paused = valve.pause()
        on(3, (node) => serve(node, Numbers, () => interval(1), { bufSize: 5 }))
        const slow = on(1, (node) => observe(node, 3, Numbers, 0, { valve, demand: 5 }))
        expect(slow).toMatchObject({ values: [], end: 'open' })
        paused.unsubscribe()
        const late = on(1, (node) => request(node, oneOf(), Work, 100, { timeoutMs: 10 }))
        expect(slow).toMatchObject({ values: upTo(10), end: 'REMOTE_ERROR BUFFER_FULL' })
        expect([late.end, all.tornDown]).toEqual(['REQUEST_TIMEOUT', ['request']])

        world.as(2, () => all.published.subscription?.unsubscribe())
        all.heard.values.length = 0
        on(2, (node) => range(0, 1_000).pipe(publish(node, News, 'a'), track(node, Online, 'busy')))
        const count = all.dead.values.filter(({ reason }) => reason === 'queue-full').length
        expect([all.missed, msgs(all.heard)]).toEqual([
          [{ pid: 2, reason: 'dropped', count }],
          upTo(1_000 - count),
        ])
        expect(all.present.values.slice(2)).toMatchObject([
          { changes: [{ type: 'join', value: 999 }] },
        ])
      },
      { limits: { bufBytes: 4_096, maxMessageBytes: 4_096 } },
    ))

  it('nobody serves, whether or not the peer uses any of them', () =>
    cluster((on, world) => {
      on(2, (node) => handle(node, Work, () => 1))
      on(2, synced)
      for (const pid of [1, 2, 3])
        expect(on(1, (node) => observe(node, pid, Numbers, 0)).end).toBe('NOT_SERVED')
      const reply = on(1, (node) => request(node, oneOf(), Work, 0), 4_990)
      expect(reply.end).toBe('open')
      on(1, (node) => of(1).pipe(publish(node, News, 'a')))
      expect(reply.end).toBe('NOT_SERVED')
      expect(world.node(1).stats().flow).toMatchObject({ published: 1, unheard: 1 })
      expect(on(1, (node) => presence(node, Online)).values).toEqual([
        { type: 'state', entries: [] },
      ])
      expect(world.node(3).stats()).not.toHaveProperty('channels')
      on(3, (node) => serve(node, Numbers, () => [7]), 0)
      expect(on(1, (node) => observe(node, 3, Numbers, 0)).values).toEqual([7])
    }))

  it('draining, or at a limit', () =>
    cluster((on, world) => {
      const until = new Subject<void>()
      const served = on(2, (node) =>
        serve(node, Numbers, () => timer(500), { concurrency: 1, until }),
      )
      const open = () => on(1, (node) => observe(node, 2, Numbers, 0))
      const [first, second] = [open(), open()]
      until.next()
      expect([second.end, open().end, served.end]).toEqual(['OVERLOADED', 'NOT_SERVED', 'open'])
      world.run(500)
      expect([first.values, served.end]).toEqual([[0], 'complete'])

      on(2, (node) => handle(node, Work, () => NEVER, { ...offer, concurrency: 1 }))
      on(3, (node) => request(node, 2, Work, 0))
      expect(on(1, (node) => request(node, oneOf({ key: 'a' }), Work, 0)).end).toBe('OVERLOADED')
      expect(on(1, (node) => request(node, 2, Work, 0)).end).toBe('REMOTE_ERROR OVERLOADED')
      expect(on(1, (node) => request(node, oneOf(), Work, 0, { timeoutMs: 250 }), 400).end).toBe(
        'OVERLOADED',
      )
      on(3, (node) => handle(node, Work, () => 3, offer))
      expect(upTo(3).flatMap(() => msgs(on(1, (node) => request(node, oneOf(), Work, 0))))).toEqual(
        [3, 3, 3],
      )
    }))

  it('a peer without channels is skipped', () => {
    const world = new MemoryWorld()
    const node = world.open(1, [1, 2])
    const inbox = see(world.open(2, [1, 2], {}, withoutChannels(world.transport())).inbox)
    const ready = new Subject<void>()
    handle(node, Work, () => 1, offer).subscribe()
    const all = [
      node.deadLetters,
      ready,
      observe(node, 2, Numbers, 0),
      listen(node, News, '>', { ready }),
      request(node, oneOf(), Work, 0),
      presence(node, Online),
    ].map(see<unknown>)
    world.run(100)
    expect([inbox, ...all].map(({ values, end }) => `${values.length} ${end}`)).toEqual([
      '0 open',
      '0 open',
      '1 open',
      '0 NOT_DELIVERED',
      '0 open',
      '1 complete',
      '1 open',
    ])
    world.end()
  })
})

it('a node whose first handshakes are lost still meets a peer that had found it without streams', () =>
  cluster(
    (on, world) => {
      const heard = on(1, (node) => listen(node, News), 1_000)
      const loseFor = (ms: number) => {
        world.inject({ type: 'shape', path: { from: 2, to: 1 }, conditions: { drop: 1 } })
        world.run(ms)
        world.inject({ type: 'shape', path: { from: 2, to: 1 }, conditions: { drop: 0 } })
      }
      on(2, (node) => listen(node, News), 0)
      loseFor(100)
      world.run(4_800)
      loseFor(600)
      world.run(15_000)
      on(2, (node) => of(7).pipe(publish(node, News, 'a')), 1_000)
      expect(heard.values).toMatchObject([{ msg: 7 }])
    },
    { peers: 2 },
  ))
