/** Streams and services in the simulation: demand, buffers, balance, limits and broken peers. */
import { NEVER, Subject, finalize, interval, map, of, range, take, tap, throwError, timer } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { MESSAGE } from '../../../../src/services/flow/association/packet.ts'
import { flowOf } from '../../../../src/services/flow/flow.ts'
import { ownerOfKey } from '../../../../src/services/flow/streams/calling/key-owner.ts'
import { boundedMergeMap, createValve, handle, metricsText, observe, oneOf, presence, request, serve, track } from '../../../../src/index.ts'
import { Anything, News, Numbers, Online, Work, cluster, upTo, viewOf } from '../cluster.ts'

function counted(value = (index: number): unknown => index) {
  const state = { pulled: 0, isClosed: false, generate }
  function* generate() {
    try {
      for (;;) yield value(state.pulled++)
    } finally {
      state.isClosed = true
    }
  }
  return state
}

describe('a stream', () => {
  it.each([1, 2])('brings 50,000 values of node %i in order, across resets', { tags: 'slow' }, (pid) =>
    cluster((on, world) => {
      on(pid, (node) => serve(node, Numbers, () => upTo(50_000)))
      const seen = on(1, (node) => observe(node, pid, Numbers, 0), 0)
      for (let round = 0; round < 12; round++) {
        world.run(25)
        world.inject('reset 1-2')
      }
      world.run(1_000)
      expect([seen.end, seen.values.join()]).toEqual(['complete', upTo(50_000).join()])
      expect(metricsText(world.node(1))).toMatch(
        /^rx_cluster_stream_values_received_total\S+ 50000$/m,
      )
    }),
  )

  it.each([
    [1, 1_024],
    [100_000, 11],
  ])('pulls values of %i bytes %i times for a stalled subscriber', (bytes, pulls) =>
    cluster((on, world) => {
      const source = counted(() => new Uint8Array(bytes))
      on(2, (node) =>
        serve(node, Anything, ({ msg }) => (msg === 'other' ? upTo(5_000) : source.generate())),
      )
      const valve = createValve()
      valve.pause()
      const stalled = on(1, (node) => observe(node, 2, Anything, 0, { valve }), 60_000)
      expect([source.pulled, stalled.end]).toEqual([pulls, 'open'])
      expect(on(1, (node) => observe(node, 2, Anything, 'other')).end).toBe('complete')
      stalled.subscription?.unsubscribe()
      world.run(10)
      expect(source.isClosed).toBe(true)
    }),
  )

  it('is slowed by boundedMergeMap, through a node that relays it', () =>
    cluster((on) => {
      const source = counted()
      const [first, second] = [createValve(), createValve()]
      on(3, (node) => serve(node, Anything, source.generate))
      on(2, (node) =>
        serve(node, Numbers, () => observe(node, 3, Numbers, 0, { valve: first, demand: 10 }), {
          bufSize: 10,
          overflow: { pause: first },
        }),
      )
      const saved = on(
        1,
        (node) =>
          observe(node, 2, Numbers, 0, { valve: second, demand: 10 }).pipe(
            boundedMergeMap((value) => timer(10).pipe(map(() => value)), {
              bufSize: 10,
              overflow: { pause: second },
            }),
            take(200),
          ),
        3_000,
      )
      expect(saved.values).toEqual(upTo(200))
      expect(source.pulled).toBeLessThan(250)
    }))

  it.each([
    ['error', 0, 'REMOTE_ERROR BUFFER_FULL', 6_025],
    ['drop-newest', 0, 'complete', 100_000],
    ['drop-oldest', 93_976, 'complete', 100_000],
  ] as const)(
    'buffers a synchronous Observable, and then does: %s',
    (overflow, first, end, emitted) =>
      cluster((on) => {
        let count = 0
        on(2, (node) =>
          serve(node, Numbers, () => range(0, 100_000).pipe(tap(() => count++)), { overflow }),
        )
        const seen = on(1, (node) => observe(node, 2, Numbers, 0))
        expect([seen.values.length, seen.values[0], seen.end, count]).toEqual([
          6_024,
          first,
          end,
          emitted,
        ])
        expect(seen.error?.message ?? 'generator').toContain('generator')
      }),
  )

  it('bounds what all stalled streams of a peer buffer', { tags: 'slow' }, () =>
    cluster((on) => {
      let count = 0
      const large = new Uint8Array(2 ** 20)
      on(2, (node) =>
        serve(node, Anything, ({ msg }) =>
          msg === 'small' ? range(0, 100) : interval(1).pipe(map(() => (count++, large))),
        ),
      )
      const valve = createValve()
      valve.pause()
      for (const _ of upTo(12)) on(1, (node) => observe(node, 2, Anything, 0, { valve }))
      expect(count).toBeLessThanOrEqual(64 + 2 * 12)
      expect(on(1, (node) => observe(node, 2, Anything, 'small')).end).toBe('complete')
    }))

  it.each([1_024, 200_000])(
    'carries values at a maxMessageBytes of %i, as they were emitted',
    (maxMessageBytes) =>
      cluster(
        (on) => {
          const bytes = new Uint8Array(maxMessageBytes - 5)
          on(2, (node) =>
            serve(node, Anything, () => range(0, 20).pipe(map((one) => bytes.fill(one)))),
          )
          const seen = on(1, (node) => observe(node, 2, Anything, bytes), 200)
          expect(seen.values.map((one) => [...new Set(one as Uint8Array)])).toEqual(
            upTo(20).map((one) => [one]),
          )
        },
        { limits: { maxMessageBytes } },
      ),
  )

  it('has its own grace period, which does not keep presence alive', () =>
    cluster((on, world) => {
      on(2, (node) => serve(node, Numbers, () => interval(1_000)))
      on(2, (node) => of(2).pipe(track(node, Online, 'two')))
      const present = on(1, (node) => presence(node, Online))
      const [hasty, patient] = [0, 30_000].map((graceMs) =>
        on(1, (node) => observe(node, 2, Numbers, 0, { graceMs })),
      )
      world.inject('reset 1-2')
      world.run(100)
      expect(hasty?.end).toBe('PEER_DOWN')
      world.partition([1], [2, 3])
      world.run(20_000)
      expect(viewOf(present.values)).toEqual([])
      world.heal()
      world.run(10_000)
      expect([patient?.values, viewOf(present.values)]).toEqual([upTo(30), ['two=2']])
    }))

  it('refuses bad arguments, and a name that is served twice', () =>
    cluster((on, world) => {
      const node = world.node(1)
      expect(() => observe(node, '2' as never, Numbers, 0)).toThrow('target')
      expect(() => observe(node, 2, News as never, 0)).toThrow('defineStream')
      expect(() => observe({} as never, 2, Numbers, 0)).toThrow('expected a node')
      expect(() => observe(node, 2, Numbers, 0, { headers: { a: 1 } as never })).toThrow(
        'headers.a',
      )
      expect(on(1, () => observe(node, 9, Numbers, 0)).error?.message).toContain('not a peer')
      const [first, second] = [1, 2].map((value) =>
        on(2, (two) => serve(two, Numbers, () => [value])),
      )
      expect([first?.end, second?.end]).toEqual(['open', 'INVALID_ARGUMENT'])
      expect(on(1, () => observe(node, 2, Numbers, 0)).values).toEqual([1])
    }))

  it.each([
    [
      2,
      [
        [MESSAGE.values, 1, 0],
        [MESSAGE.values, 1, 1],
      ],
      'more values than were requested',
    ],
    [2, [[MESSAGE.values, 1, 5]], 'out-of-sequence'],
    [2, [[MESSAGE.end, 1, 3]], 'out-of-sequence'],
    [
      2,
      [[99], ['a'], [], [MESSAGE.record, 1, 9], [MESSAGE.publish], [MESSAGE.refuse, 1, {}]],
      'malformed',
    ],
    [
      1,
      [
        [MESSAGE.open, 1],
        [MESSAGE.demand, 1, -1, 'a'],
      ],
      'request for more values is malformed',
    ],
  ])('ends alone if node %i sends %j', (pid, messages, cause) =>
    cluster((on, world) => {
      const source = new Subject<number>()
      on(2, (node) => serve(node, Numbers, () => source))
      const valve = createValve()
      const paused = valve.pause()
      const [broken, other] = upTo(2).map(() =>
        on(1, (node) => observe(node, 2, Numbers, 0, { demand: 1, valve })),
      )
      const { mesh } = flowOf('test', world.node(pid))
      for (const fields of messages)
        mesh.peers.get(3 - pid)?.association?.send(fields, mesh.codec.encode(1))
      world.run(20)
      paused.unsubscribe()
      source.next(7)
      world.run(20)
      expect(broken?.error?.message).toContain(cause)
      expect(other).toMatchObject({ values: [7], end: 'open' })
      expect(world.node(2).stats().flow?.streamsServed).toBe(1)
    }),
  )
})

describe('oneOf', () => {
  it('hashes keys by the formula of the protocol, evenly, and moves few', () => {
    const pids = upTo(11).slice(1)
    expect(ownerOfKey('user-1', pids)).toBe(8)
    const owners = upTo(20_000).map((key) =>
      [pids, [...pids, 11]].map((all) => ownerOfKey(`user-${key}`, all)),
    )
    for (const pid of pids)
      expect(owners.filter(([owner]) => owner === pid).length / 2_000).toBeCloseTo(1, 0.8)
    expect(new Set(owners.filter(([a, b]) => a !== b).map(([, b]) => b))).toEqual(new Set([11]))
  })

  it.each([
    ['slow', timer(100)],
    ['failing', throwError(() => new Error('x'))],
  ])('avoids a %s provider', { tags: 'slow' }, (_, bad) =>
    cluster((on) => {
      const calls = [0, 0, 0, 0]
      for (const pid of [1, 2, 3])
        on(pid, (node) =>
          handle(node, Work, () => ((calls[pid] as number)++, pid === 3 ? bad : timer(10)), {
            offer: true,
          }),
        )
      for (let left = 500; left > 0; left--) on(1, (node) => request(node, oneOf(), Work, 0), 2)
      expect(calls[3]).toBeLessThan(50)
      expect(Math.min(...calls.slice(1, 3))).toBeGreaterThan(180)
    }),
  )

  it('gives a failing provider its share again once it has recovered', () =>
    cluster((on, world) => {
      let isBroken = true
      const reply = (pid: number) => (pid === 3 && isBroken ? throwError(() => new Error('broken')) : of(pid))
      for (const pid of [2, 3]) on(pid, (node) => handle(node, Work, () => reply(pid), { offer: true }))
      const ask = (count: number) => upTo(count).map(() => on(1, (node) => request(node, oneOf(), Work, 0), 20))
      ask(40)
      expect(ask(40).filter(({ end }) => end !== 'complete').length).toBeLessThan(3)
      isBroken = false
      world.run(2_000)
      ask(30)
      expect(ask(40).filter(({ values }) => values[0]?.msg === 3).length).toBeGreaterThan(15)
    }))

  it('repeats a call that may have run only if it is idempotent', () =>
    cluster((on, world) => {
      on(2, (node) => handle(node, Work, () => NEVER, { offer: true }))
      const [plain, repeated] = [false, true].map((idempotent) =>
        on(1, (node) => request(node, oneOf(), Work, 0, { idempotent, retry: idempotent ? 0 : 3 })),
      )
      const handled = on(3, (node) => handle(node, Work, () => 3, { offer: true }))
      world.crash(2)
      world.run(6_000)
      expect([plain?.end, repeated?.values[0]?.msg, handled.values.length]).toEqual([
        'PEER_DOWN',
        3,
        1,
      ])
    }))
})

describe('handle', () => {
  it('answers its own node without opening a channel', () =>
    cluster((on, world) => {
      on(1, (node) =>
        handle(node, Work, ({ msg, headers }) => msg + Number(headers?.['add'])).pipe(take(1)),
      )
      expect(
        on(1, (node) => request(node, 1, Work, 1, { headers: { add: '2' } })).values,
      ).toMatchObject([{ pid: 1, msg: 3 }])
      expect(world.node(1).stats()).not.toHaveProperty('channels')
    }))

  it('stops its handlers when its node has closed', () =>
    cluster((on, world) => {
      const ends: unknown[] = []
      const handled = on(2, (node) =>
        handle(node, Work, (_, __, { signal }) => {
          signal.addEventListener('abort', () => ends.push('aborted'))
          return interval(20).pipe(finalize(() => ends.push('unsubscribed')))
        }, { endAtFirstReply: false }),
      )
      on(1, (node) => request(node, 2, Work, 0))
      world.as(2, (node) => void node.close())
      world.run(100)
      expect([handled.end, ...ends]).toEqual(['complete', 'unsubscribed', 'aborted'])
    }))
})
