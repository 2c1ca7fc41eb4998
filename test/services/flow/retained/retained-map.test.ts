/** `retainedMap`, what a node's listeners share, and the signs of a loss. */
import { setTimeout as sleep } from 'node:timers/promises'
import { filter, firstValueFrom, map, merge, take } from 'rxjs'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import * as rx from '../../../../src/index.ts'
import { flowOf } from '../../../../src/services/flow/flow.ts'
import { FETCH } from '../../../../src/services/flow/retained/fetching/fetch.ts'
import { retainedTopicOf } from '../../../../src/services/flow/retained/retained-topics.ts'
import type { SimulationOptions, World } from '../../../../src/testing.ts'
import { type On, cluster, upTo } from '../cluster.ts'
import { withBus } from '../simulated-bus.ts'

function textOf({ changes, waitingFor }: rx.RetainedUpdate): string {
  const parts = changes.map(
    (one) => `${one.subject}${one.type === 'set' ? `=${one.value}` : ` ${one.reason}`}`,
  )
  return [...parts, ...waitingFor.map((pid) => `${pid}?`)].join() || 'complete'
}

function tools(on: On, world: World, limits: object) {
  const Topic = rx.defineTopic({ name: 'lots', value: z.number(), retain: 1, ...limits })
  const metric = (pid: number, name: string) =>
    Number(
      new RegExp(`^rx_cluster_retained_${name}{.*topic="lots".*} (.*)`, 'm').exec(
        rx.metricsText(world.node(pid)),
      )?.[1],
    )
  const set = (pid: number, subject: string, value: unknown) =>
    world.as(pid, (node) => rx.publishOne(node, { ...Topic, value: z.unknown() }, subject, value))
  const clear = (pid: number, subject: string) =>
    world.as(pid, (node) => rx.clearRetained(node, Topic, subject))
  const open = (pid: number, pattern = '>', ms = 1_000, options = {}) => {
    const live = world.as(pid, (node) => rx.retainedMap(node, Topic, pattern, options))
    const seen = on(pid, () => live.pipe(map(textOf)), ms)
    /** Lets time pass, and returns the updates since the last call. */
    const after = (waitMs: number) => (world.run(waitMs), seen.values.splice(0))
    return { live, seen, after, read: () => Object.fromEntries(live.values) }
  }
  let jobs = 0
  /** Sets and clears 20 new subjects a second. */
  const churn = (pid: number, count: number) => {
    for (const _ of upTo(count)) {
      set(pid, `job.${++jobs}`, 0)
      clear(pid, `job.${jobs}`)
      world.run(50)
    }
  }
  return { on, world, Topic, metric, set, clear, open, churn }
}

function lots(
  body: (all: ReturnType<typeof tools> & { warnings: string[] }) => void,
  limits = {},
  options: Partial<SimulationOptions> = {},
) {
  const warnings = collectWarnings()
  const withoutHints = { strict: false, ...options }
  cluster((on, world) => body({ ...tools(on, world, limits), warnings }), withoutHints)
  expect(warnings).toEqual([])
}

function collectWarnings(): string[] {
  const warnings: string[] = []
  const spy = vi
    .spyOn(process, 'emitWarning')
    .mockImplementation((text) => void warnings.push(`${text}`))
  onTestFinished(() => spy.mockRestore())
  return warnings
}

describe('a map', () => {
  it('first emits what is loaded, has its own writes at once, and merges changes', () =>
    lots(({ set, clear, open }) => {
      set(1, 'lot.a', 1)
      set(1, 'other', 2)
      const { after, read } = open(2, 'lot.*')
      expect(after(0)).toEqual(['lot.a=1'])
      for (const value of [20, 50]) set(2, 'lot.b', value)
      set(2, 'lot.c', 3)
      expect(read()).toEqual({ 'lot.a': 1, 'lot.b': 50, 'lot.c': 3 })
      clear(2, 'lot.c')
      expect([read(), after(100)]).toEqual([{ 'lot.a': 1, 'lot.b': 50 }, ['lot.b=50']])
      clear(1, 'lot.a')
      expect([after(100), read()]).toEqual([['lot.a cleared'], { 'lot.b': 50 }])
    }))

  it('removes a value when it expires, and says nothing when a tombstone does', () =>
    lots(
      ({ world, set, clear, open }) => {
        set(1, 'a', 1)
        set(1, 'b', 1)
        clear(1, 'c')
        world.run(500)
        set(1, 'b', 2)
        const { after, read } = open(2)
        expect([after(1_450), after(100), read()]).toEqual([['a=1,b=2'], ['a expired'], { b: 2 }])
        expect(after(20_000)).toEqual(['b expired'])
      },
      { retain: 3, retainMs: 3_000 },
    ))

  it('removes a value that fails the schema, and errors if the sink throws', () =>
    lots(({ set, open }) => {
      const rejected: unknown[] = []
      set(1, 'a', 1)
      const { after } = open(2, '>', 1_000, {
        rejected: ({ envelope }: rx.RejectedMessage) => rejected.push(envelope.msg),
      })
      const strict = open(2, '>', 10, {
        rejected: () => {
          throw new Error('strict')
        },
      })
      set(1, 'a', 'text')
      expect([after(100), rejected, strict.seen.end]).toEqual([
        ['a=1', 'a rejected'],
        ['text'],
        'strict',
      ])
    }))

  it('names the subjects that it cannot read, from the first update until they are written or cleared', () =>
    lots(({ on, world, Topic, set, clear }) => {
      for (const subject of 'ab') set(1, subject, 'text')
      const live = world.as(2, (node) => rx.retainedMap(node, Topic, '>', { rejected: () => {} }))
      const { values } = on(2, () => live.pipe(map(({ rejected }) => [...rejected].join(''))), 1_000)
      for (const step of [() => set(1, 'c', 'text'), () => set(2, 'a', 1), () => clear(1, 'b')]) {
        step()
        world.run(100)
      }
      expect([values[0], ...values.slice(-3)]).toEqual(['ab', 'abc', 'bc', 'c'])
      set(2, 'a', 'text')
      expect([[...live.rejected], live.values.size, live.unreached]).toEqual([['c', 'a'], 0, []])
    }))

  it('waits until it is complete, or for a limit, a signal or the end of its node', () =>
    lots(({ on, world, open }) => {
      const { live } = open(1)
      const wait = (options?: rx.WhenCompleteOptions) => on(1, () => live.whenComplete(options))
      expect(wait()).toMatchObject({ values: [true], end: 'complete' })
      open(2)
      world.partition([1], [2, 3])
      world.run(20_000)
      const abortion = new AbortController()
      const [plain, long, aborted] = [wait(), wait({ timeoutMs: Infinity }), wait({ signal: abortion.signal })]
      abortion.abort(new Error('enough'))
      world.run(29_000)
      expect([plain.values, aborted.end]).toEqual([[], 'enough'])
      world.run(1_000)
      expect([plain.values, plain.end, long.values]).toEqual([[false], 'complete', []])
      world.heal()
      world.run(20_000)
      expect(long.values).toEqual([true])
      world.crash(2)
      world.run(20_000)
      const closed = wait()
      world.as(1, (node) => void node.close())
      world.run(6_000)
      expect(closed).toMatchObject({ values: [false], end: 'complete' })
      expect(() => live.whenComplete({ timeoutMs: -1 })).toThrow('timeoutMs')
    }))

  it('gives a late subscriber all values, and can be read only while it has one', () =>
    lots(({ on, world, set, open }) => {
      const { live, seen, read } = open(1)
      set(1, 'a', 1)
      expect(on(1, () => live.pipe(map(textOf), take(1))).values).toEqual(['a=1'])
      expect([read(), live.complete]).toEqual([{ a: 1 }, true])
      seen.subscription?.unsubscribe()
      expect(read).toThrow('has no subscriber')
      expect(live.complete).toBe(false)
      const again = on(1, () => live.pipe(map(textOf)))
      world.as(1, (node) => void node.close())
      world.run(1_000)
      expect([again.values, again.end]).toEqual([['a=1'], 'complete'])
      expect(read).toThrow('node 1 is closed')
    }))

  it('refuses wrong arguments', () =>
    lots(({ world, Topic }) => {
      const node = world.node(1)
      expect(() => rx.retainedMap(node, { ...Topic, retain: undefined })).toThrow('has no retain')
      expect(() => rx.retainedMap(node, Topic, 'a.>.b')).toThrow('expected a pattern')
      expect(() => rx.retainedMap(node, Topic, '>', { ready: 1 } as never)).toThrow('ready')
    }))
})

describe.each(['all to all', 'on a bus', 'on a bus with a roster'])('%s', (kind) => {
  const options = () => {
    if (kind !== 'all to all') withBus({ hasRoster: kind.endsWith('roster') })
    return kind === 'on a bus' ? { limits: { connect: 'lazy', idleMs: 400 } as const } : {}
  }

  it.each([600, 5_600, 30_000])(
    'a map is complete only with the values of a node that is blocked for %i ms', { tags: 'slow' },
    (ms) =>
      lots(
        ({ on, world, set, open }) => {
          set(1, 'a', 1)
          on(
            3,
            (node) => rx.listen(node, rx.defineTopic({ name: 'lots', value: z.number() })),
            2_000,
          )
          world.pause(1)
          const { live, after } = open(2, '>', 0)
          const sizes = on(
            2,
            () =>
              live.pipe(
                filter(({ complete }) => complete),
                map(({ values }) => values.size),
                take(1),
              ),
            0,
          )
          const updates = after(ms)
          if (ms > 20_000) expect(updates.at(-1)).toBe('1?')
          world.resume(1)
          world.run(15_000)
          expect(sizes.values).toEqual([1])
        },
        {},
        options(),
      ),
  )

  it('a map waits for a keeper that is cut off, but not for one that has closed or was removed', { tags: 'slow' }, () =>
    lots(
      ({ world, open }) => {
        for (const pid of [2, 3]) open(pid)
        const { after } = open(1)
        world.partition([1, 2], [3])
        expect(after(30_000).at(-1)).toBe('3?')
        world.heal()
        expect(after(20_000).at(-1)).toBe('complete')
        world.as(2, (node) => void node.close())
        expect(after(2_000).at(-1)).toBe('complete')
        world.crash(3)
        expect(after(20_000).at(-1)).toBe('3?')
        world.as(1, (node) => node.removePeer(3))
        expect(after(10)).toEqual(['complete'])
      },
      {},
      options(),
    ))

  it('tombstones make room for values, also through a deploy', { tags: 'slow' }, () =>
    lots(
      ({ world, set, open, churn, metric }) => {
        for (const pid of world.pids) open(pid)
        set(1, 'long', 1)
        churn(1, 50)
        world.as(3, (node) => void node.close())
        churn(1, 50)
        world.restart(3)
        const { read } = open(3, '>', 0)
        churn(1, 50)
        expect([read(), world.pids.map((pid) => metric(pid, 'evictions_total'))]).toEqual([
          { long: 1 },
          [0, 0, 0],
        ])
      },
      { retainBytes: 52_000 },
      options(),
    ))
})

describe('a listener that a loaded pattern covers', () => {
  it.each(['crash 3', 'partition 1,2|3'])(
    'starts at once after %s, and outlives that pattern', { tags: 'slow' },
    (fault) =>
      lots(({ on, world, Topic, set, open, metric }) => {
        const [, wide] = world.pids.map((pid) => open(pid))
        for (const subject of ['a.x', 'b']) set(1, subject, 1)
        world.run(100)
        world.inject(fault)
        const heard = on(
          2,
          (node) => rx.listen(node, Topic, 'a.*').pipe(map(({ msg }) => msg)),
          0,
        ).values
        expect(heard).toEqual([])
        world.run(0)
        expect(heard).toEqual([1])
        wide?.seen.subscription?.unsubscribe()
        set(1, 'a.x', 2)
        world.run(20)
        expect(heard).toEqual([1, 2])
        world.run(21_000)
        expect([heard, metric(2, 'subjects')]).toEqual([[1, 2], 1])
      }),
  )

  it('is not one of a.> beside a.*', () =>
    lots(({ set, open }) => {
      set(1, 'a.b.c', 1)
      open(2, 'a.*')
      expect(open(2, 'a.>').after(0)).toEqual(['a.b.c=1'])
    }))
})

it('a node that comes or crashes causes one exchange with each peer, and a new one a count, however many patterns there are', { tags: 'slow' }, () =>
  lots(({ on, world, Topic, set }) => {
    const asked = vi.fn()
    const { request } = FETCH
    Object.assign(FETCH, { request: (value: unknown) => (asked(), request(value)) })
    onTestFinished(() => void Object.assign(FETCH, { request }))
    const exchanges = (work: () => void) => (
      asked.mockClear(),
      work(),
      world.run(5_000),
      asked.mock.calls.length
    )
    const listen = (pid: number, end = '>') =>
      on(pid, (node) =>
        merge(...upTo(100).map((user) => rx.listen(node, Topic, `user.${user}.${end}`))),
      )
    for (const pid of [1, 2]) listen(pid)
    for (const user of upTo(100)) set(1, `user.${user}.name`, user)
    world.run(5_000)
    expect(exchanges(() => expect(listen(2, '*').values).toHaveLength(100))).toBe(0)
    expect(exchanges(() => listen(3))).toBe(6)
    expect(exchanges(() => (world.crash(3), world.run(3_000)))).toBe(2)
  }))

describe('a new node among ten', () => {
  const COUNT = 2_000
  const copiesAt = (world: World) =>
    Number(/^rx_cluster_stream_values_received_total\S* (\d+)/m.exec(rx.metricsText(world.node(10)))?.[1]) / COUNT

  it.each(['all is quiet', 'values change', 'the first keepers have little', 'its source is frozen'])(
    'fetches about one copy if %s', { tags: 'slow' },
    (kind) =>
      lots(
        ({ world, set, open }) => {
          const isNarrow = (pid: number) => pid < 4 && kind === 'the first keepers have little'
          for (const pid of upTo(9)) open(pid + 1, isNarrow(pid + 1) ? `s.${pid}` : '>', 0)
          world.run(500)
          for (const index of upTo(COUNT)) set(9, `s.${index}`, 0)
          world.run(1_000)
          const { live } = open(10, '>', 0)
          if (kind === 'its source is frozen') {
            // It has sent its count.
            world.runUntil(() => copiesAt(world) * COUNT >= 8.5, 1_000)
            world.pause(1)
            world.run(1_500)
            expect(copiesAt(world)).toBeGreaterThanOrEqual(1)
            world.resume(1)
          }
          for (const index of upTo(100)) {
            if (kind === 'values change') for (const more of upTo(3)) set(9, `s.${3 * index + more}`, 1)
            world.run(1)
          }
          world.run(1_000)
          expect([live.complete, live.values.size]).toEqual([true, COUNT])
          expect(copiesAt(world)).toBeLessThan(kind === 'its source is frozen' ? 1.6 : 1.25)
        },
        {},
        { peers: 10 },
      ),
  )
})

it('a new node fetches about one copy also where a round trip takes over a second', { tags: 'slow' }, () =>
  lots(
    ({ world, set, open }) => {
      for (const pid of upTo(5)) open(pid + 1, '>', 0)
      world.run(10_000)
      for (const index of upTo(500)) set(1, `s.${index}`, 0)
      world.run(10_000)
      const { live } = open(6, '>', 20_000)
      const fetched = Number(/^rx_cluster_stream_values_received_total\S* (\d+)/m.exec(rx.metricsText(world.node(6)))?.[1])
      expect([live.values.size, fetched < 750]).toEqual([500, true])
    },
    {},
    { peers: 6, conditions: { delay: { kind: 'uniform', fromMs: 600, toMs: 600 } } },
  ))

describe('the limits', () => {
  it('an eviction is emitted, counted, and warned of once', () =>
    lots(
      ({ set, open, metric, warnings }) => {
        for (const subject of 'abc') set(1, subject, 1)
        const { after } = open(1)
        for (const subject of 'de') set(1, subject, 2)
        expect(after(100).at(-1)).toBe('d=2,a evicted,e=2,b evicted')
        expect(['evictions_total', 'subjects', 'bytes'].map((name) => metric(1, name))).toEqual([
          2,
          3,
          expect.closeTo(3_900, -2),
        ])
        expect(warnings.splice(0)).toEqual([
          'topic "lots" on node 1 has reached retainBytes (4096), and has evicted a message of subject "a": raise retainBytes',
        ])
      },
      { retainBytes: 4_096 },
    ))

  it('a message that cannot fit reaches listeners, and evicts nothing', () =>
    lots(
      ({ on, world, Topic, set, open, warnings }) => {
        const maps = [open(1), open(2)]
        const heard = on(2, (node) => rx.listen(node, Topic))
        set(1, 'a', 1)
        for (const subject of 'ab') set(1, subject, 'x'.repeat(5_000))
        set(1, 'c', 2)
        world.run(1_000)
        expect([heard.values.length, ...maps.map(({ read }) => read())]).toEqual([
          4,
          { a: 1, c: 2 },
          { a: 1, c: 2 },
        ])
        expect(warnings.splice(0)).toEqual([expect.stringContaining('alone exceeds retainBytes')])
      },
      { value: z.unknown(), retainBytes: 4_096 },
    ))

  it.each([
    [{}, 2],
    [{ retainMs: 86_400_000 }, 0],
  ])('with %j, %i of two values are left after a day', (limits, count) =>
    lots(
      ({ world, set, metric }) => {
        for (const subject of 'ab') set(1, subject, 1)
        world.run(86_401_000)
        expect(metric(1, 'subjects')).toBe(count)
      },
      limits,
      { peers: 1 },
    ),
  )

  it.each([
    ['reaches it while there is room', 'a', {}],
    ['goes before older values when the topic is full', 'ab', { gone: 1 }],
  ])('a tombstone that a lost keeper lacks %s', { tags: 'slow' }, (_, added, afar) =>
    lots(
      ({ world, set, clear, open, warnings }) => {
        const [near, , far] = [open(1), open(2), open(3, 'gone')]
        for (const subject of ['old', 'gone']) set(1, subject, 1)
        world.run(100)
        world.partition([1, 2], [3])
        world.run(70_000)
        clear(1, 'gone')
        world.run(5_000)
        for (const subject of added) set(1, subject, 1)
        world.heal()
        world.run(20_000)
        expect([Object.keys(near.read()), far.read()]).toEqual([['old', ...added], afar])
        expect(warnings.splice(0)).toEqual(Object.keys(afar).map(() => expect.stringContaining('may return')))
      },
      { retainBytes: 4_096 },
    ))

  it('a crash costs no value, neither on the other nodes nor on one that joins a topic full of tombstones', { tags: 'slow' }, () =>
    lots(
      ({ world, set, open, churn, metric, warnings }) => {
        const maps = [1, 2, 3].map((pid) => open(pid))
        for (const index of upTo(30)) set(1, `long.${index}`, 1)
        world.crash(3)
        world.run(15_000)
        churn(1, 100)
        maps[2] = open(4, '>', 0)
        churn(1, 100)
        expect(maps.map(({ live }) => live.values.size)).toEqual([30, 30, 30])
        expect([1, 2, 4].map((pid) => metric(pid, 'evictions_total'))).toEqual([0, 0, 0])
        expect(warnings.splice(0)).toEqual([expect.stringContaining('may return')])
      },
      { retainBytes: 52_000 },
      { peers: 4 },
    ))

  it('a keeper that was lost ten minutes ago no longer holds up tombstones', () =>
    lots(
      ({ world, set, open, churn }) => {
        const [{ read }] = [open(1), open(2)]
        set(1, 'long', 1)
        world.crash(2)
        world.run(620_000)
        churn(1, 10)
        expect(read()).toEqual({ long: 1 })
      },
      { retainBytes: 4_096 },
      { peers: 2 },
    ))
})

it('overlapping patterns each get all of a burst once, although a queue has dropped most of it', () =>
  lots(
    ({ on, world, Topic, set }) => {
      const hear = (pattern: string) => on(2, (node) => rx.listen(node, Topic, pattern), 1).values
      const first = hear('>')
      world.run(100)
      for (const index of upTo(250)) set(1, `a.${index}.x`, index)
      const later = ['a.>', '*.*.x', 'a.*.*', 'a.*.x', '*.>'].map(hear)
      world.run(2_000)
      expect([first, ...later].map((all) => all.map(({ msg }) => msg))).toEqual(
        upTo(6).map(() => upTo(250)),
      )
    },
    {},
    { limits: { topicBufBytes: 4_096 } },
  ))

it.each([
  [false, 1, 2],
  [true, 2, 0],
])(
  'if a node with a slow clock waits for a map: %s, value %i stays, with %i warnings', { tags: 'slow' },
  async (waits, value, count) => {
    const warnings = collectWarnings()
    const Topic = rx.defineTopic({ name: 'lots', value: z.number(), retain: 1 })
    const peers = [1, 2].map((pid) => ({ pid, endpoint: `inproc://slow-clock-${pid}` }))
    const [server, script] = [await rx.createNode({ peers }, 1), await rx.createNode({ peers }, 2)]
    onTestFinished(async () => void (await Promise.all([server.close(), script.close()])))
    const live = rx.retainedMap(server, Topic)
    live.subscribe()
    rx.publishOne(server, Topic, 'a', 1)
    await firstValueFrom(script.ready())
    // Values that are closer together count as concurrent.
    await sleep(1_000)
    retainedTopicOf('test', script, flowOf('test', script), Topic).context.wallMs = () =>
      Date.now() - 60_000
    if (waits)
      await firstValueFrom(rx.retainedMap(script, Topic).pipe(filter(({ complete }) => complete)))
    rx.publishOne(script, Topic, 'a', 2)
    await expect
      .poll(() => [live.values.get('a'), warnings], { timeout: 10_000 })
      .toEqual([value, upTo(count).map(() => expect.stringContaining('check their clocks'))])
  },
)

it.each([
  ['they overflow its queue', 100, 0, false],
  ['the other node is blocked', 1, 1_000, false],
  ['they overflow its queue, with a roster', 100, 0, true],
  ['the other node is blocked, with a roster', 1, 1_000, true],
])('on a bus, the first values of a publisher reach a map although %s', (_, count, blockedMs, hasRoster) => {
  withBus({ hasRoster })
  lots(
    ({ world, set, open }) => {
      const [near, far] = [open(1), open(2, '>', 10_000)]
      if (blockedMs > 0) world.pause(2)
      for (const index of upTo(count)) set(1, `${index}`, index)
      world.run(blockedMs)
      if (blockedMs > 0) world.resume(2)
      world.run(5_000)
      expect([far.live.values.size, far.read()]).toEqual([count, near.read()])
    },
    {},
    { peers: 2, limits: { connect: 'lazy', idleMs: 400, bufBytes: 4_096, maxMessageBytes: 4_096 } },
  )
})

it('a burst of cleared subjects evicts no value, and warns that a cleared one may return', () =>
  lots(
    ({ world, open, set, clear, warnings }) => {
      const maps = [open(1), open(2)]
      set(1, 'flag', 1)
      for (const number of upTo(100)) {
        set(1, `job${number}`, 1)
        clear(1, `job${number}`)
      }
      world.run(5_000)
      expect(maps.map(({ live }) => [...live.values])).toEqual([[['flag', 1]], [['flag', 1]]])
      expect(warnings.splice(0)).toEqual([expect.stringContaining('"job0", whose value may return')])
    },
    { retainBytes: 20_000 },
  ))
