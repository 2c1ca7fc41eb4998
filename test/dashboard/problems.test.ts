/** The sentences of the dashboard, in a simulation. Node 3 is the dashboard. */
import { readFileSync } from 'node:fs'
import { NEVER, catchError, EMPTY, interval, mergeMap, of, throwError, timer } from 'rxjs'
import { expect, it } from 'vitest'
import { ClusterWatch } from '../../src/dashboard/server/cluster-watch.ts'
import { ProblemLog } from '../../src/problems/problem-log.ts'
import { allProblems } from '../../src/problems/find-problems.ts'
import { serveDashboard } from '../../src/dashboard.ts'
import { ENVELOPES } from '../../src/dashboard/protocol.ts'
import type { NodeStatus } from '../../src/status/node-status.ts'
import { RELEASE } from '../../src/dashboard/release.ts'
import * as rx from '../../src/index.ts'
import type { World } from '../../src/testing.ts'
import { type On, Work, cluster } from '../services/flow/cluster.ts'

const fail = () => throwError(() => Object.assign(new Error('secret'), { code: 'DOWN' }))

function watched(
  body: (on: On, after: (ms: number) => string[], watch: ClusterWatch, world: World) => void,
  payloads = false,
) {
  cluster((on, world) => {
    for (const pid of [1, 2]) on(pid, (node) => serveDashboard(node, { payloads, name: 'shop' }))
    const watch = world.as(3, (node) => new ClusterWatch(node))
    on(3, () => watch.run(), 2_000)
    body(on, (ms) => (world.run(ms), watch.view(1).problems.map(({ text }) => text)), watch, world)
  })
}

const calling =
  (target: number | ReturnType<typeof rx.oneOf>, options = {}) =>
  (node: rx.ClusterNode) =>
    interval(100).pipe(
      mergeMap((count) =>
        rx.request(node, target, Work, count, options).pipe(catchError(() => EMPTY)),
      ),
    )

it.each([false, true])('names a failing handler until it recovers; payloads: %s', { tags: 'slow' }, (payloads) => {
  watched((on, after, watch, world) => {
    let wire = ''
    world.trace.subscribe((event) => {
      if (event.type === 'sent' && event.to === 3)
        wire += Buffer.from((event.msg as Uint8Array[])[4]!).toString()
    })
    let isBroken = true
    on(2, (node) =>
      rx.handle(node, Work, ({ msg }) => (isBroken && msg % 2 ? fail() : timer(40)), {
        offer: true,
      }),
    )
    const samples = on(3, (node) => rx.observe(node, 2, ENVELOPES, null))
    on(1, calling(rx.oneOf({ key: 'a' })))
    expect(after(15_000)).toEqual([
      `50% of the calls to “work” on node 2 are failing with DOWN${payloads ? ': “secret”' : '.'}`,
    ])
    const { service, nodes } = watch.view(1)
    expect(service).toMatchObject({
      key: 'provider request work',
      nodes: [{ pid: 2, perSecond: 10, failedPercent: 50, p99Ms: 49.5 }],
    })
    expect(service!.nodes[0]!.history.length).toBeGreaterThan(10)
    expect(nodes[0]?.status?.process).toMatchObject({ name: 'shop', release: RELEASE, delayMs: 0 })
    expect(samples.values).toContainEqual(
      expect.objectContaining({ type: 'sent', peer: 1, isError: true, call: 'work (DOWN)' }),
    )
    expect(wire.includes('secret')).toBe(payloads)
    isBroken = false
    expect(after(12_000)).toEqual([])
  }, payloads)
})

it.each([
  [
    'is slow',
    () => timer(3_000),
    {},
    /^Calls to “work” are slow on node 2: 100% take longer than 1 s, and the mean is 3 s/,
  ],
  [
    'never ends',
    () => NEVER,
    { timeoutMs: Infinity },
    /^No call to “work” has finished on node 2 /,
  ],
  [
    'is absent',
    undefined,
    { timeoutMs: 50 },
    /^100% of the calls from node 1 to “work” are failing with NOT_SERVED/,
  ],
])('names a handler that %s', (_, work, options, sentence) => {
  watched((on, after) => {
    if (work !== undefined) on(2, (node) => rx.handle(node, Work, work, { offer: true }))
    on(1, calling(rx.oneOf(), options))
    expect(after(12_000)).toEqual([expect.stringMatching(sentence)])
  })
})

it('marks a slow consumer, and not its sender', () => {
  watched((on, after, watch, world) => {
    on(2, (node) => node.inbox)
    on(1, (node) => interval(10).pipe(mergeMap((msg) => of(node.outbox.next({ pid: 2, msg })))))
    expect(after(5_000)).toEqual([])
    const pause = world.as(2, (node) => node.pause())
    expect(after(6_000)).toEqual([
      expect.stringMatching(/^Node 2 is a slow consumer: the backlog for its inbox is .* from node 1\./),
    ])
    expect(watch.view(1).problems).toMatchObject([{ pids: [2], mark: 'slow consumer' }])
    world.as(2, () => pause.unsubscribe())
    expect(after(3_000)).toEqual([])
    world.crash(2)
    expect(after(3_000)).toEqual([expect.stringMatching(/^Node 2 is down/)])
  })
})

const replica = (fields: object) => ({
  replicas: [{ group: 'g', role: 'leader', leader: 1, state: 'current', voters: [1], ...fields }],
})
const lock = { name: 'a', holder: 1, heldMs: 90_000, blockedMs: 60_000, waiting: 2 }

it.each([
  [replica({ state: 'stalled' }), 'replica of “g” on node 1 is not committing'],
  [replica({ state: 'diverged' }), 'has diverged'],
  [
    replica({ state: 'foreign', role: 'follower', voters: [1, 2, 3], leader: 2 }),
    'has a folder from a different group',
  ],
  [replica({ store: { bytes: 98, maxBytes: 100 } }), 'The store “g” has reached 98% of its size limit'],
  [replica({ store: { bytes: 0, maxBytes: 0 } }), 'The store “g” has reached 100% of its size limit'],
  [replica({ state: 'cut-off', role: 'follower' }), 'The group “g” has no leader'],
  [replica({ warnings: [{ type: 'snapshot-failed' }] }), 'cannot save a snapshot'],
  [
    replica({ locks: { blocking: [lock] } }),
    'Node 1 has held the lock “a” in the store “g” for 1.5 min',
  ],
  [{ process: { delayMs: 2_000 } }, 'event loop of node 1 was blocked for 2 s'],
  [
    { links: [[2, 'down', 0, null, 'superseded: a newer process is running as node 1']] },
    'Two processes',
  ],
  [
    { certificate: { expiresAtMs: 9e12, caExpiresAtMs: 7_200_000 } },
    'CA certificate of node 1 expires in 2 h',
  ],
])('has one sentence for %j', (fields, sentence) => {
  const status = { links: [], replicas: [], ...fields } as unknown as NodeStatus
  const evidence = { recent: new Map([[1, [status]]]), claims: new Map(), nowMs: 0 }
  const problems = allProblems({ ...evidence, nodes: [{ pid: 1, state: 'up', status }] })
  expect(problems.map(({ text }) => text)).toEqual([expect.stringContaining(sentence)])
})

it('says nothing of expected errors, and counts them under their own label', () => {
  watched((on, after, _, world) => {
    for (const pid of [1, 2]) world.as(pid, (node) => rx.expectErrors(node, ['DOWN']))
    on(2, (node) => rx.handle(node, Work, fail, { offer: true }))
    on(1, calling(rx.oneOf()))
    expect(after(3_000)).toEqual([])
    for (const pid of [1, 2]) {
      expect(world.as(pid, (node) => rx.metricsText(node))).toMatch(/code="DOWN",expected="true"} \d\d/)
      expect(world.as(pid, (node) => rx.health(node).problems)).toBeUndefined()
    }
  })
})

it('keeps past problems, and names one that comes and goes', () => {
  const log = new ProblemLog()
  const problem = { type: 'blocked', tone: 'warn', pids: [1], text: 'Blocked.' } as const
  for (const atMs of [0, 30_000, 60_000]) {
    log.update([problem], atMs)
    log.update([problem], atMs + 1_000)
    expect(log.present[0]?.sinceMs).toBe(atMs)
    log.update([], atMs + 2_000)
  }
  const text = 'Blocked. This comes and goes: 3 times in 1 min.'
  const earlier = [30_000, 0].map((sinceMs) => ({ ...problem, sinceMs, untilMs: sinceMs + 2_000 }))
  expect(log.past).toEqual([{ ...problem, text, sinceMs: 60_000, untilMs: 62_000 }, ...earlier])
})

it('names a group whose members are all down', () => {
  const evidence = { recent: new Map(), claims: new Map(), groups: new Map([['g', [1]]]), nowMs: 0 }
  const problems = allProblems({ ...evidence, nodes: [{ pid: 1, state: 'down' }] }, new Map())
  expect(problems.map(({ type }) => type)).toEqual(['no-leader', 'node-down'])
})

it('names a node whose reports fail, but not one that has not opted in', () => {
  const nodes = [
    { pid: 1, state: 'no data', problem: 'no answer' },
    { pid: 2, state: 'not opted in' },
  ] as const
  const problems = allProblems({ nodes, recent: new Map(), claims: new Map(), nowMs: 0 })
  expect(problems.map(({ text }) => text)).toEqual(['Node 1 is not reporting: no answer.'])
})

it('reports the version of the package as its release', () => {
  expect(RELEASE).toBe(
    JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8')).version,
  )
})
