/** What each public call does if it is awaited or returned from an async function. */
import { existsSync, mkdirSync, statSync } from 'node:fs'
import { runInThisContext } from 'node:vm'
import * as rxjs from 'rxjs'
import {
  NEVER,
  type Observable,
  firstValueFrom as first,
  identity,
  isObservable,
  map,
  of,
  retry,
} from 'rxjs'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import { StateFolder } from '../../src/common/files/state-folder.ts'
import { runtime } from '../../src/common/runtime/runtime.ts'
import { warnedCalls } from '../../src/common/runtime/unused-calls.ts'
import * as dashboard from '../../src/dashboard.ts'
import * as discovery from '../../src/discovery.ts'
import * as rx from '../../src/index.ts'
import { ClusterClient } from '../../src/nestjs.ts'
import * as raft from '../../src/raft.ts'
import { simulateAsync } from '../../src/testing.ts'
import { OPERATOR_SOURCES, camelCase } from '../docs/operator-sources.ts'
import { read } from '../guards/sources.ts'
import {
  COUNTER,
  afterGrace,
  collectWarnings,
  openNodes,
  opened,
  replicaOn,
  storeOn,
} from './kit.ts'

const Ask = rx.defineRequest({ name: 'ask', request: z.any(), reply: z.any() })
const Rows = rx.defineStream({ name: 'rows', request: z.any(), value: z.any() })
const News = rx.defineTopic({ name: 'news', value: z.any() })
const Kept = rx.defineTopic({ name: 'kept', value: z.any(), retain: 1 })
const Online = rx.definePresence({ name: 'online', value: z.any() })

async function setUp() {
  const [node, peer] = await openNodes(2)
  const folder = tempFolder()
  const [store, replica] = [storeOn(node), replicaOn(node, COUNTER)]
  const state = await opened(rx.durableState(node, folder, 0))
  const log = await opened(rx.durableLog<number>(node, folder))
  return { node, peer, folder, store, replica, state, log, channel: node.channel('side') }
}

type Parts = Awaited<ReturnType<typeof setUp>>
/** A key names the call, and may go on after a space. */
type Rows<Result = unknown> = Record<string, (parts: Parts) => Result>

/** Streams and operators, which do nothing without a subscriber. */
const WARNS: Rows = {
  observe: ({ node }) => rx.observe(node, 2, Rows, 1),
  replyWith: ({ node }) =>
    node.inbox.pipe(
      rx.replyWith(node, () => 1),
      map(identity),
    ),
  'replyWith without a source': ({ node }) => rx.replyWith(node, () => 1),
  track: ({ node }) => of(1).pipe(rx.track(node, Online, 'ann'), retry(1)),
  'track without a source': ({ node }) => rx.track(node, Online, 'ann'),
  publish: ({ node }) => of(1).pipe(rx.publish(node, News, 'a'), retry(1)),
  'publish without a source': ({ node }) => rx.publish(node, News, 'a'),
  quorum: ({ node }) => node.inbox.pipe(rx.quorum(1), rxjs.timeout(100)),
  majority: ({ node }) =>
    node.inbox.pipe(rx.majority(node.peers), rx.retryBackoff({ count: 1, baseMs: 1 })),
  'ClusterClient send': ({ node }) => new ClusterClient({ node, service: 's' }).send('go', 1),
}

/** Calls that last while they are subscribed to. */
const HOLDS: Rows = {
  handle: ({ node }) => rx.handle(node, Ask, () => 1),
  serve: ({ node }) => rx.serve(node, Rows, () => [1]),
  onOneNode: ({ node }) => rx.onOneNode(node, 'job', () => NEVER),
  durableState: ({ node }) => rx.durableState(node, tempFolder(), 0),
  durableLog: ({ node }) => rx.durableLog(node, tempFolder()),
  serveDashboard: ({ node }) => dashboard.serveDashboard(node),
  whileLeader: ({ replica }) => raft.whileLeader(replica, () => NEVER),
  'store.lease': ({ store }) => store.lease(1_000),
  'store.lock': ({ store }) => store.lock('l', { ttlMs: 1_000 }),
  'store.singleton': ({ store }) => store.singleton('l', () => NEVER),
}

/** Calls with one result. */
const RUNS: Rows = {
  request: ({ node }) => rx.request(node, { pid: 2, msg: 1 }),
  'request by pid': ({ node }) => rx.request(node, 2, Ask, 1),
  'request to oneOf': ({ node }) => rx.request(node, rx.oneOf(), Ask, 1),
  synced: ({ node }) => rx.synced(node),
  'retainedMap whenComplete': ({ node }) => rx.retainedMap(node, Kept).whenComplete(),
  'node.deliver': ({ node }) => node.deliver({ pid: 2, msg: 1 }),
  'node.deliver to all': ({ node }) => node.deliver({ pid: rx.BROADCAST, msg: 1 }),
  'node.ready': ({ node }) => node.ready(),
  'node.bound': ({ node }) => node.bound(),
  'node.askMembers': ({ node }) => node.askMembers({ endpoint: 'inproc://seed' }),
  'node.closing': ({ node }) => node.closing,
  'node.closed': ({ node }) => node.closed,
  'channel.deliver': ({ channel }) => channel.deliver({ pid: 2, msg: 1 }),
  'channel.ready': ({ channel }) => channel.ready(),
  'channel.closed': ({ channel }) => channel.closed,
  'withSelf deliver': ({ node }) => rx.withSelf(node).deliver({ pid: 1, msg: 1 }),
  'typed deliver': ({ node }) => rx.typed(node, z.any()).deliver({ pid: 2, msg: 1 }),
  'replica.propose': ({ replica }) => replica.propose(1),
  'replica.read': ({ replica }) => replica.read(identity),
  'replica.change': ({ replica }) => replica.change({ remove: [2] }),
  'replica.transfer': ({ replica }) => replica.transfer(),
  'replica.snapshot': ({ replica }) => replica.snapshot(),
  'store.put': ({ store }) => store.put('k', 1),
  'store.put with a time': ({ store }) => store.put('k', 1, { ttlMs: 1_000 }),
  'store.view put': ({ store }) => store.view('a/').put('k', 1),
  'store.get': ({ store }) => store.get('k'),
  'store.list': ({ store }) => store.list(''),
  'store.cas': ({ store }) => store.cas('k', { ifRevision: 0 }, 1),
  'store.transact': ({ store }) => store.transact({ then: [] }),
  'store.delete': ({ store }) => store.delete('k'),
  'store.deletePrefix': ({ store }) => store.deletePrefix('k'),
  'store.deletePrefix in parts': ({ store }) => store.deletePrefix('k', { atomic: false }),
  'store.closing': ({ store }) => store.closing,
  'store.update': ({ store }) => store.update('k', () => 1),
  updateOnce: ({ store }) => raft.updateOnce(store, { key: 'k', requestId: 'a' }, () => 1),
  'store.withLock': ({ store }) => store.withLock('l', () => of(1)),
  whenTracked: ({ node }) => rx.whenTracked(node, Online, 'k'),
  whenPublished: ({ node }) => rx.whenPublished(node, News),
  whenShared: ({ node }) => rx.whenShared(node, Kept, 'k'),
}

const piped = <T>(call: Observable<T>) => call.pipe(retry(1))
const hasKey = async ({ store }: Parts) => (await first(store.get('k'))) !== undefined

/** Each returns the call, and how to tell right after `await` that it has had its effect. */
const TAKES_EFFECT: Rows<readonly [call: unknown, hasEffect: () => unknown]> = {
  'store.update': (parts) => [parts.store.update('k', () => 1), () => hasKey(parts)],
  updateOnce: (parts) => [
    raft.updateOnce(parts.store, { key: 'k', requestId: 'a' }, () => 1),
    () => hasKey(parts),
  ],
  'store.withLock': (parts) => [
    parts.store.withLock('l', () => parts.store.put('k', 1)),
    () => hasKey(parts),
  ],
  whenPublished: ({ node }) => {
    let isHeard = false
    rx.listen(node, News).subscribe(() => (isHeard = true))
    rx.publishOne(node, News, 'a', 1)
    return [rx.whenPublished(node, News, { timeoutMs: Infinity }), () => isHeard]
  },
  whenShared: ({ node }) => {
    rx.publishOne(node, Kept, 'k', 1)
    const call = rx.whenShared(node, Kept, 'k', { timeoutMs: Infinity })
    return [call, () => call]
  },
  whenTracked: ({ node }) => {
    of(1).pipe(rx.track(node, Online, 'k')).subscribe()
    const call = rx.whenTracked(node, Online, 'k', { timeoutMs: Infinity })
    return [call, () => call]
  },
  'state.save': ({ state, folder }) => [
    state.save(1),
    () => existsSync(`${folder}/protocol.state`),
  ],
  'log.append': ({ log }) => untilEmitted(log.append([1])),
  'log.truncateAfter': ({ log }) => (log.append([1]), untilEmitted(log.truncateAfter(0))),
  'log.dropBefore': ({ log }) => untilEmitted(log.dropBefore(5)),
  'node.close': ({ node }) => [node.close(), () => untilEmitted(node.closed)[1]()],
}

function untilEmitted(source: Observable<unknown>) {
  let hasEmitted = false
  source.subscribe(() => (hasEmitted = true))
  return [source, () => hasEmitted] as const
}

const OBSERVES: Rows = {
  listen: ({ node }) => rx.listen(node, News),
  'listen to a retained topic': ({ node }) => rx.listen(node, Kept),
  retainedMap: ({ node }) => rx.retainedMap(node, Kept),
  presence: ({ node }) => rx.presence(node, Online),
  presenceList: ({ node }) => rx.presenceList(node, Online),
  providers: ({ node }) => rx.providers(node, Ask),
  iterate: ({ node }) => rx.iterate(node, 2, Rows, 1),
  heartbeat: () => rx.heartbeat(1_000, identity),
  detectFailures: ({ node }) => node.inbox.pipe(rx.detectFailures()),
  fixed: () => discovery.fixed([]),
  'store.watch': ({ store }) => store.watch(''),
  'store.watchAll': ({ store }) => store.watchAll(''),
  'store.watchMap': ({ store }) => store.watchMap(),
  ...streamsOf('node', 'inbox outbox peers links deadLetters events'),
  ...streamsOf('channel', 'inbox outbox peers links deadLetters'),
  ...streamsOf('replica', 'status peers applied events'),
}

function streamsOf(owner: keyof Parts, names: string): Rows {
  const rowOf = (name: string) => [
    `${owner}.${name}`,
    (parts: Parts) => Reflect.get(parts[owner] as object, name),
  ]
  return Object.fromEntries(names.split(' ').map(rowOf))
}

const OTHERS = {
  'sources of peers, which only observe': 'configFile dns seeds steady union',
  'operators, which only transform their source': OPERATOR_SOURCES
    .filter(({ text }) => /^.*\): (MonoType)?OperatorFunction</m.test(text))
    .map(({ name }) => camelCase(name))
    .join(' '),
  promises: `createNode joinCluster backupReplica backupStore inspectReplica recoverReplica restoreReplica
    restoreStore store.close replica.close`,
  'done when they return': `clearRetained connectStore createAdapter createValve definePresence defineRequest defineStream
    defineTopic expectErrors fileStorage health instrument ipv4Address ipv4Pid isClusterError logTo originalError
    memoryTransport metricsText natsTransport oneOf openNode openReplica openStore ordinalPid parseRecording
    publishOne renderRecording reply subjectToken node.addPeer node.removePeer
    store.preparePut node.consumeReplies node.ignoreReplies node.stats node.channel node.recording node.pause
    channel.consumeReplies channel.ignoreReplies channel.stats channel.pause log.at log.slice`,
  'constants and classes': `BROADCAST CLUSTER_NODE CLUSTER_STORE ClusterContext ClusterError
    ClusterHealthIndicator ClusterModule ClusterServer DEFAULT_LIMITS ERROR_CODES MemoryNetwork`,
  'not part of the API': `replica.saveState replica.upkeep replica.submit replica.query replica.report
    replica.closing replica.restored replica.repairs replica.replicationState replica.outOfContact
    replica.untilAnswered`,
}

const HABITS: Record<string, (call: () => unknown) => Promise<unknown>> = {
  awaited: async (call) => void (await call()),
  returned: (call) => (async () => call())().then(() => undefined),
  'in Promise.all': async (call) => void (await Promise.all([call(), 0])),
}

describe.each(Object.entries(HABITS))('a call that is %s', (_, habit) => {
  it('causes one warning with the line of the user, also after pipe, if nobody subscribes', async () => {
    const parts = await setUp()
    const warnings = collectWarnings()
    for (const [name, call] of Object.entries({ ...WARNS, ...HOLDS, ...RUNS })) {
      const deferred = () => {
        const result = call(parts)
        return isObservable(result)
          ? result.pipe(retry(1), (source) => rxjs.defer(() => source))
          : result
      }
      for (const form of name in WARNS ? [() => call(parts), deferred] : [deferred]) {
        warnedCalls.clear()
        for (let round = 0; round < 2; round++) await habit(form).then(afterGrace)
        expect(warnings.splice(0), name).toEqual([
          expect.stringMatching(/was awaited or .*\n.*calls\.test\.ts:\d+/),
        ])
      }
    }
    expect(await first(parts.store.list(''))).toEqual([])
    expect(await first(parts.replica.read(identity))).toEqual({ total: 0 })
    expect(parts.peer.stats().received).toBe(0)
  })

  it.each(Object.entries(HOLDS))('throws for %s, with advice and the line of the user', async (name, call) => {
    const parts = await setUp()
    const warnings = collectWarnings()
    await expect(habit(() => call(parts))).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringMatching(`^${name}: it cannot be awaited.*${name === 'store.lock' ? 'withLock' : 'stay subscribed'}`),
      stack: expect.stringContaining('calls.test.ts'),
    })
    expect(isObservable(await (async () => rxjs.defer(() => call(parts) as Observable<unknown>))())).toBe(true)
    await afterGrace()
    expect(warnings).toEqual([])
  })

  it.each(Object.entries(TAKES_EFFECT))('has the effect of %s', async (_, row) => {
    const parts = await setUp()
    const warnings = collectWarnings()
    const [call, hasEffect] = row(parts)
    await habit(() => call)
    expect(await hasEffect()).toBe(true)
    await afterGrace()
    expect(warnings).toEqual([])
  })

  it('is left alone if it only observes', async () => {
    const parts = await setUp()
    const warnings = collectWarnings()
    for (const [name, call] of Object.entries(OBSERVES)) {
      await habit(() => call(parts)).then(afterGrace)
      expect([warnings, 'then' in (call(parts) as object)], name).toEqual([[], false])
    }
  })
})

it('every export, and every method and stream of a handle, has a row', async () => {
  const parts = await setUp()
  // The simulator's own functions return no calls.
  const entries = read('test/api/api.txt')
    .split(/^\/\/ dist\//m)
    .filter((entry) => !entry.startsWith('testing'))
  const exported = entries.flatMap((entry) => entry.match(/(?<=^\/\/ value )\w+/gm) ?? [])
  const members = (['node', 'channel', 'store', 'replica', 'state', 'log'] as const).flatMap(
    (owner) => callsOf(parts[owner]).map((name) => `${owner}.${name}`),
  )
  const rows = [WARNS, HOLDS, RUNS, TAKES_EFFECT, OBSERVES].flatMap(Object.keys).map((key) => key.split(' ')[0])
  const listed = [...rows, ...Object.values(OTHERS).flatMap((names) => names.split(/\s+/))]
  expect(new Set(listed)).toEqual(new Set([...exported, ...members]))
})

function callsOf(handle: object): string[] {
  const names: string[] = []
  for (let level = handle; level !== Object.prototype; level = Object.getPrototypeOf(level)) {
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(level)))
      if (name !== 'constructor' && (typeof value === 'function' || isObservable(value)))
        names.push(name)
  }
  return names
}

describe('await gives the result of', () => {
  it('the reads and writes of a store', async () => {
    const { store } = await setUp()
    expect(await store.get('k')).toBeUndefined()
    expect(await store.put('k', 1)).toMatchObject({ revision: 1 })
    expect(await store.cas('k', { ifRevision: 0 }, 2)).toMatchObject({ isDone: false })
    expect(await store.transact({ then: [{ put: 'a/1', value: 1 }] })).toMatchObject({ isDone: true })
    await store.view('a/').put('2', 2, { ttlMs: 60_000 })
    expect((await store.list('a/')).map(({ value }) => value)).toEqual([1, 2])
    expect(await store.deletePrefix('a/1')).toMatchObject({ deleted: 1 })
    expect(await store.deletePrefix('a/', { atomic: false })).toMatchObject({ deleted: 1 })
    await store.delete('k')
    expect(await store.list('')).toEqual([])
  })

  it('the calls of a replica, and a durable change', async () => {
    const { replica, state, log } = await setUp()
    expect(await replica.propose(2)).toMatchObject({ command: 2 })
    expect(await replica.read(identity)).toEqual({ total: 2 })
    expect(await replica.snapshot()).toMatchObject({ bytes: expect.any(Number) })
    expect(await replica.transfer(1)).toBe(1)
    await expect(replica.change({ remove: [1] })).rejects.toMatchObject({ name: 'ClusterError' })
    expect([await state.save(7), await log.append([1, 2]), await log.truncateAfter(1)]).toEqual([7, 2, 1])
  })

  it('the calls of a node', async () => {
    const { node, peer, channel } = await setUp()
    rx.handle(peer, Ask, ({ msg }) => msg + 1, { offer: true }).subscribe()
    peer.channel('side').inbox.subscribe()
    expect([(await node.ready()).size, (await channel.ready()).size]).toEqual([1, 1])
    expect([await rx.synced(node), await rx.retainedMap(node, Kept).whenComplete()]).toEqual([undefined, true])
    for (const target of [2, rx.oneOf()]) expect((await rx.request(node, target, Ask, 1)).msg).toBe(2)
    for (const mailbox of [node, channel, rx.withSelf(node), rx.typed(node, z.any())])
      expect(await mailbox.deliver({ pid: 2, msg: 1 })).toMatchObject({ pid: 2 })
    expect([...(await node.askMembers({ endpoint: await peer.bound() })).keys()]).toEqual([2])
  })

  it('closing and closed, once the node closes', async () => {
    const { node, store } = await setUp()
    const seen: string[] = []
    const waits = Object.entries({ closed: node.closed, closing: node.closing, store: store.closing })
    const all = Promise.all(waits.map(async ([name, call]) => (await call, seen.push(name))))
    await afterGrace()
    expect(seen).toEqual([])
    await Promise.all([node.close(), all])
    expect(seen).toEqual(['closing', 'store', 'closed'])
  })

  it('no call of a closed node: each one throws, or reports that it has failed', async () => {
    const parts = await setUp()
    collectWarnings()
    await parts.node.close()
    const outcomes: Record<string, unknown> = {}
    for (const [name, call] of Object.entries(RUNS)) {
      const outcome = await (async () => call(parts))().catch(() => false)
      if (outcome !== false) outcomes[name] = outcome
    }
    expect(Object.keys(outcomes)).toEqual(['node.bound', 'node.closing', 'node.closed', 'channel.closed', 'store.closing'])
  })
})

it('a handler that returns a call gives the same reply if it is async', async () => {
  const { node, peer, store } = await setUp()
  for (const key of ['a', 'b']) await store.put(key, 1)
  const calls = [() => store.list(''), () => store.get('a'), () => store.get('unknown')]
  const handler = ({ msg: [index, isAsync] }: rx.Envelope<[number, boolean]>) =>
    isAsync ? (async () => calls[index]!())() : calls[index]!()
  rx.handle(node, Ask, handler, { offer: true }).subscribe()
  rx.serve(node, Rows, handler).subscribe()
  for (const [index, call] of calls.entries()) {
    const expected = await call()
    for (const value of [[index, false], [index, true]]) {
      for (const target of [1, rx.oneOf()]) expect((await rx.request(peer, target, Ask, value)).msg).toEqual(expected)
      expect(await first(rx.observe(peer, 1, Rows, value))).toEqual(expected)
    }
  }
})

describe('a pipe that passes through a promise', () => {
  it('runs once, without a warning, for whoever subscribes in that turn or has before', async () => {
    const [node, peer] = await openNodes(2)
    const warnings = collectWarnings()
    let runs = 0
    rx.handle(peer, Ask, () => ++runs).subscribe()
    rx.handle(node, Ask, () => rx.request(node, 2, Ask, 0).pipe(map(({ msg }) => msg))).subscribe()
    const build = async () => rx.request(node, 2, Ask, 0).pipe(retry(1))
    expect((await first((await build()).pipe(retry(1)))).msg).toBe(1)
    expect((await first(rxjs.from(build()).pipe(rxjs.mergeAll()))).msg).toBe(2)
    expect((await first(rx.request(peer, 1, Ask, 0))).msg).toBe(3)
    const started = await build()
    await first(started)
    await started
    await first(rxjs.of({ pid: 2 }).pipe(await (async () => rx.quorum(1))()))
    await afterGrace()
    expect([runs, warnings]).toEqual([4, []])
  })

  it('keeps a then of the application, the class of a Subject, and the msgId of receipts', async () => {
    const [node] = await openNodes(2)
    const call = node.bound()
    expect(
      await Object.assign(call, { then: (done: (value: string) => void) => done('own') }),
    ).toBe('own')
    expect(node.bound().pipe(() => new rxjs.Subject())).toBeInstanceOf(rxjs.Subject)
    expect(node.deliver({ pid: 2, msg: 1, msgId: 7 }).msgId).toBe(7)
  })

  it('warns even if the process exits in the same turn', async () => {
    const [node] = await openNodes(1)
    collectWarnings()
    const others = process.listeners('exit')
    await piped(node.bound())
    const emit = vi.spyOn(process, 'emit').mockReturnValue(true as never)
    for (const listener of process.listeners('exit')) if (!others.includes(listener)) listener(0)
    const calls = emit.mock.calls.filter(([event]) => event !== ('removeListener' as string))
    emit.mockRestore()
    expect(calls).toMatchObject([
      ['warning', { name: 'ClusterWarning', message: expect.stringMatching(/^the pipe of bound was/) }],
    ])
  })
})

describe('the warning of await', () => {
  it('gives each call 5 s, and appears once per place', async () => {
    const [node] = await openNodes(1)
    const warnings = collectWarnings()
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    const real = { ...runtime }
    Object.assign(runtime, { setTimeout, clearTimeout })
    onTestFinished(() => {
      Object.assign(runtime, real)
      vi.useRealTimers()
    })
    for (let round = 0; round < 1_000; round++) await piped(node.bound())
    vi.advanceTimersByTime(4_000)
    const late = await piped(node.ready())
    await piped(node.bound())
    vi.advanceTimersByTime(999)
    expect(warnings).toEqual([])
    vi.advanceTimersByTime(4_000)
    expect(warnings).toHaveLength(1)
    late.subscribe()
    vi.advanceTimersByTime(60_000)
    expect(warnings.map((text) => text.split(' ')[3])).toEqual(['bound', 'bound'])
  })

  const awaitingIn = (filename: string) => runInThisContext('async (call) => void (await call)', { filename })

  it('names up to 100 places', async () => {
    const [node] = await openNodes(1)
    const warnings = collectWarnings()
    for (let place = 0; place < 150; place++) await awaitingIn(`/app/${place}.js`)(piped(node.bound()))
    await afterGrace()
    expect([warnings.length, warnings[99]]).toEqual([100, expect.stringContaining('/app/99.js')])
  })

  it('does not appear if a framework looks for then', async () => {
    const [node] = await openNodes(1)
    const warnings = collectWarnings()
    for (const call of [piped(node.bound()), piped(node.closing), rx.quorum(1)])
      await awaitingIn('/app/node_modules/container/index.js')(call)
    await afterGrace()
    expect(warnings).toEqual([])
  })

  it.each([
    ['store.lock', 'use withLock'],
    ['store.put', 'use firstValueFrom'],
    ['node.deliver to all', 'use lastValueFrom'],
    ...['store.lease', 'store.singleton', 'handle', 'serve', 'durableState', 'durableLog', 'track']
      .concat('onOneNode', 'whileLeader', 'replyWith', 'serveDashboard')
      .map((name) => [name, 'use subscribe(), and stay']),
  ])('for %s says: %s', async (name, advice) => {
    const parts = await setUp()
    const warnings = collectWarnings()
    await piped({ ...WARNS, ...HOLDS, ...RUNS }[name]!(parts) as Observable<unknown>)
    await afterGrace()
    expect(warnings).toEqual([expect.stringContaining(advice)])
  })
})

it('only a call that await waits for has a then', async () => {
  const parts = await setUp()
  const hasThen = (call: unknown) => 'then' in (call as object)
  expect(Object.keys(WARNS).filter((name) => hasThen(WARNS[name]!(parts)))).toEqual([])
  expect(Object.keys(RUNS).filter((name) => !hasThen(RUNS[name]!(parts)))).toEqual([])
  for (const row of Object.values(TAKES_EFFECT)) {
    const [call] = row(parts)
    expect(hasThen(call)).toBe(true)
    await call
  }
})

it('a frozen call runs', async () => {
  const { node, peer, store } = await setUp()
  rx.handle(peer, Ask, () => 7).subscribe()
  expect(await first(Object.freeze(rx.request(node, 2, Ask, 0)))).toMatchObject({ msg: 7 })
  expect(await first(Object.freeze(store.put('k', 1)))).toMatchObject({ revision: 1 })
  expect(await Object.freeze(store.get('k'))).toMatchObject({ value: 1 })
})

it('a lock that is released within its own emission warns once', async () => {
  const { store } = await setUp()
  const warnings = collectWarnings()
  await first(store.lock('l', { ttlMs: 1_000 }).pipe(rxjs.delay(1)))
  expect(warnings).toEqual([])
  await first(store.lock('l', { ttlMs: 1_000, waitMs: 1_000 }))
  await first(store.lock('l', { ttlMs: 1_000 }))
  expect(warnings).toEqual([expect.stringMatching(/"l" was released as soon as .* use withLock/)])
})

it('update and withLock have catch and finally, which share one run', async () => {
  const { store } = await setUp()
  const failing = store.withLock('l', () => Promise.reject(new Error('no')))
  expect(await failing.catch(({ message }) => message)).toBe('no')
  const update = store.update('k', (count = 0) => Number(count) + 1)
  const onSettled = vi.fn()
  expect([await update.finally(onSettled), await update]).toMatchObject([
    { value: 1 },
    { value: 1 },
  ])
  expect(onSettled).toHaveBeenCalledOnce()
})

describe('a durable change', () => {
  it('is waited for after pipe too, whose operators still need a subscriber', async () => {
    const { state, folder } = await setUp()
    const warnings = collectWarnings()
    expect(await first(await state.save(1).pipe(map((value) => value + 1)))).toBe(2)
    await afterGrace()
    expect(warnings).toEqual([])
    const { ino } = statSync(`${folder}/protocol.state`)
    await state.save(2).pipe(map(() => expect.unreachable()))
    expect(statSync(`${folder}/protocol.state`).ino).not.toBe(ino)
    await afterGrace()
    expect(warnings).toEqual([
      expect.stringMatching(/^the pipe of a durable change .*\n.*calls\.test\.ts/),
    ])
  })

  it('throws at await if its write fails, and health names its state', async () => {
    const { node, state, folder } = await setUp()
    mkdirSync(`${folder}/protocol.state.new`)
    const failed = { code: 'STORAGE_FAILED' }
    const change = state.save(1)
    await expect((async () => change)()).rejects.toMatchObject(failed)
    await expect((async () => change.pipe(retry(1)))()).rejects.toMatchObject(failed)
    expect(rx.health(node).problems?.map(({ text }) => text).join()).toContain(
      'The stream of durableState “protocol” has ended',
    )
  })

  it('is on the disk when close() resolves, even if it begins during the close', async () => {
    const [node] = await openNodes(1)
    const folder = tempFolder()
    const [state, log] = [
      await opened(rx.durableState(node, folder, 0)),
      await opened(rx.durableLog(node, folder)),
    ]
    state.save(1)
    const closed = node.close()
    const [, hasAppended] = untilEmitted(log.append([1]))
    await closed
    expect([existsSync(`${folder}/protocol.state`), hasAppended()]).toEqual([true, true])
  })

  it('holds close() for no longer than closeTimeoutMs, and then warns', async () => {
    const [node] = await openNodes(1, { closeTimeoutMs: 20 })
    const warnings = collectWarnings()
    const { files } = StateFolder.of(tempFolder())
    // The stalled write never releases the folder, which Windows then cannot remove.
    onTestFinished(() => new Promise<void>((resolve) => files.close(() => resolve())))
    const stalled = new Proxy(files, {
      get: (target, key) =>
        key === 'rename'
          ? () => {}
          : (Reflect.get(target, key).bind?.(target) ?? Reflect.get(target, key)),
    })
    ;(await opened(rx.durableState(node, stalled, 0))).save(1)
    await node.close()
    expect(warnings).toContainEqual(
      expect.stringContaining('protocol.state was still being written when close() timed out'),
    )
  })
})

it('a pipe that is awaited in a simulation causes its warning when the run ends', async () => {
  const warnings = collectWarnings()
  const protocol = async (node: rx.ClusterNode) => void (await piped(node.deliver({ pid: 2, msg: 1 })))
  await simulateAsync({ peers: 2, protocol }, (world) => world.run(10))
  expect(warnings).toEqual([expect.stringMatching(/^the pipe of deliver was awaited/)])
})
