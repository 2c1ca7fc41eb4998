import { AsyncLocalStorage } from 'node:async_hooks'
import { promisify } from 'node:util'
import { Logger } from '@nestjs/common'
import {
  type ClusterNode,
  defineStream,
  memoryTransport,
  observe,
  oneOf,
  openNode,
  serve,
} from 'rx-cluster'
import { ClusterClient, type ClusterContext, ClusterServer } from 'rx-cluster/nestjs'
import {
  EMPTY,
  NEVER,
  ReplaySubject,
  Subject,
  count,
  defer,
  finalize,
  firstValueFrom,
  ignoreElements,
  map,
  range,
  startWith,
  takeUntil,
  throwError,
  timer,
} from 'rxjs'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { IS_NEST_10, QUIET, logged, outcomeOf, repliesShareScope } from './applications.ts'
import { STATES, recipeCluster } from './recipe.ts'
import { allowWarnings } from '../support/warnings.ts'
import '../support/refuse-warnings.ts'

type Handlers = Record<string, (data: never, context: ClusterContext) => unknown>
let nodes: ClusterNode[]
const eventually = (check: () => void) => vi.waitFor(check, { timeout: 30_000, interval: 5 })
/** Undefined in the cases of the plain client. */
let recipe: Awaited<ReturnType<typeof recipeCluster>> | undefined
/** What a close logs of the one event that the silent instance was sent before the case began. */
const PARKED_EVENT_DROPPED = 'dropped 1 event for the silent service "a": the client was closed'
function clientOf(options?: object) {
  if (recipe && options === undefined) return recipe.client
  return new ClusterClient({ node: nodes[0]!, ...(recipe ? { decoupled: true } : { service: 'a', timeoutMs: 50_000 }), ...options })
}
const ask = (pattern: string, client = clientOf()) => firstValueFrom(client.send(pattern, 0))

async function serverOf(pid: number, handlers: Handlers, options = {}) {
  const server = new ClusterServer({ node: nodes[pid]!, service: 'a', ...options })
  for (const [pattern, handler] of Object.entries(handlers)) {
    server.addHandler(pattern, async (data, context) => handler(data as never, context))
  }
  await promisify(server.listen).call(server)
  return server
}

/** Handlers of `note` that run until `open` is called. */
function gated() {
  const gate = new ReplaySubject<void>()
  const state = { heard: [] as unknown[], running: 0, peak: 0, open: () => gate.next() }
  const note = async (data: { index?: number }) => {
    state.heard.push(data.index ?? data)
    state.peak = Math.max(state.peak, ++state.running)
    await firstValueFrom(gate)
    state.running--
  }
  return Object.assign(state, { note })
}
const indexes = (length: number) => Array.from({ length }, (_, index) => index)

describe.each(['plain', ...STATES] as const)('a client that is %s', (state) => {
  const open = () => recipeCluster(state as Exclude<typeof state, 'plain'>, 'a', 'note')
  /** For what `decoupled` changes on purpose: its `emit` is no receipt. */
  const itIfPlain = (title: string, body: () => Promise<void>) => state === 'plain' && it(title, body)
  let prepared: NonNullable<typeof recipe>[] = []

  // An instance counts as lost only after seconds, so the clusters of all cases wait together.
  // oxlint-disable-next-line no-empty-pattern -- Vitest reads the fixtures from this pattern
  beforeAll(async ({}, { tasks }) => {
    const error = (message: unknown, ...rest: unknown[]) => message === PARKED_EVENT_DROPPED || QUIET.logger.error(message, ...rest)
    Logger.overrideLogger({ ...QUIET.logger, error })
    if (state === 'beside a silent instance') prepared = await Promise.all(tasks.map(open))
  })
  afterAll(() => Promise.all(prepared.map(({ close }) => close())))

  beforeEach(async () => {
    recipe = state === 'plain' ? undefined : (prepared.pop() ?? (await open()))
    const transport = memoryTransport({ microtask: queueMicrotask })
    const peers = [0, 1, 2].map((pid) => ({ pid, endpoint: `inproc://nest-${pid}` }))
    nodes = recipe?.nodes ?? peers.map(({ pid }) => openNode({ peers }, pid, { transport }))
    logged.length = 0
    allowWarnings(/that it kept for node 3: this node is closing/)
  })
  afterEach(() => recipe?.close() ?? Promise.all(nodes.map((node) => node.close())))

  it('balances within a service, and keeps services with the same pattern apart', async () => {
    for (const pid of [1, 2]) await serverOf(pid, { who: () => pid })
    await serverOf(1, { who: (_, context) => `b for ${context.getPid()}` }, { service: 'b' })
    expect([await ask('who'), await ask('who')].toSorted()).toEqual([1, 2])
    expect(await ask('who', clientOf({ service: 'b' }))).toBe('b for 0')
  })

  it('emits to one instance, or to all with fanOut', async () => {
    const heard: string[] = []
    for (const pid of [1, 2]) await serverOf(pid, { note: (data) => heard.push(data) })
    clientOf({ fanOut: true }).emit('note', 'all')
    await firstValueFrom(clientOf().emit('note', 'one'))
    await eventually(() => expect(heard.toSorted()).toEqual(['all', 'all', 'one']))
  })

  it('delivers a burst of events in order before the client closes', async () => {
    const heard: number[] = []
    let started: number | undefined
    const note = (data: number) => {
      started ??= nodes[0]!.stats().flow?.streamsObserved
      heard.push(data)
    }
    await serverOf(1, { note })
    const [client, sent] = [clientOf(), Array.from({ length: 5_000 }, (_, index) => index)]
    for (const index of sent) client.emit('note', index)
    await client.close()
    expect(heard).toEqual(sent)
    // The timeouts of the others had not begun.
    expect(started).toSatisfy((calls: number) => (recipe ? calls <= 2_048 : calls === 2_048))
  })

  itIfPlain('fails a backlog of events after one timeout if nobody serves', async () => {
    const client = clientOf({ timeoutMs: 1 })
    for (let index = 0; index < 2_100; index++) client.emit('note', index)
    await client.close()
    const counts = logged.map((line) => Number(/^(\d+) events/.exec(line)?.[1] ?? 1))
    expect([counts, nodes[0]!.stats().flow?.streamsFailed]).toEqual([[1, 9, 90, 900, 1_100], 2_048])
  })

  it('runs 1,000 handlers of a burst at once, and all 20,000 in order', async () => {
    const [handlers, client] = [gated(), clientOf()]
    await serverOf(1, { note: handlers.note, who: () => 1 })
    for (const index of indexes(20_000)) client.emit('note', index)
    await client.close()
    expect([await ask('who'), handlers.running]).toEqual([1, 1_000])
    handlers.open()
    await eventually(() => expect(handlers.heard.length).toBe(20_000))
    expect([handlers.heard, handlers.peak, logged]).toEqual([indexes(20_000), 1_000, []])
  })

  itIfPlain('holds back a sender beyond the buffer for longer than timeoutMs, and no other sender', async () => {
    const handlers = gated()
    await serverOf(1, { note: handlers.note, who: () => 1 }, { maxConcurrentEvents: 1 })
    await ask('who')
    const [client, text] = [clientOf({ timeoutMs: 2_000 }), 'x'.repeat(2 ** 20)]
    let taken = 0
    for (const index of indexes(20)) client.emit('note', { index, text }).subscribe(() => taken++)
    await eventually(() => expect(taken).toBe(17))
    await firstValueFrom(clientOf({ node: nodes[2] }).emit('note', 'other'))
    await firstValueFrom(timer(2_100))
    expect([taken, handlers.heard.splice(1)]).toEqual([17, ['other']])
    handlers.open()
    await client.close()
    await eventually(() => expect(handlers.heard).toEqual(indexes(20)))
    expect(logged).toEqual([])
  })

  it('keeps an event for longer than timeoutMs while no instance has room for it', async () => {
    const [heard, release] = [[] as unknown[], new Subject<void>()]
    const isText = (value: unknown) => typeof value === 'string'
    const raw = defineStream({ name: 'nestjs/a', request: isText, value: isText })
    const handler = ({ msg }: { msg: unknown }) => {
      heard.push(msg)
      return heard.length === 1 ? NEVER.pipe(startWith('held'), takeUntil(release)) : EMPTY
    }
    serve(nodes[1]!, raw, handler, { concurrency: 1 }).subscribe()
    observe(nodes[0]!, oneOf(), raw, 'hold', { timeoutMs: 50_000 }).subscribe()
    await eventually(() => expect(release.observed).toBe(true))
    const client = clientOf({ service: 'a', timeoutMs: 1_000 })
    const outcome = outcomeOf(client.emit('note', 0))
    await eventually(() => expect(nodes[0]!.stats().flow?.streamsFailed).toBeGreaterThan(0))
    release.next()
    if (recipe) await client.close()
    expect([(await outcome).at(-1), heard.length, logged]).toEqual(['complete', 2, []])
  })

  it('limits fan-out events, and reports those beyond the buffer', async () => {
    const [handlers, text] = [gated(), 'x'.repeat(2 ** 20)]
    await serverOf(1, { note: handlers.note, who: () => 1 }, { maxConcurrentEvents: 1 })
    const client = clientOf({ fanOut: true })
    for (const index of indexes(18)) {
      await firstValueFrom(client.emit('note', { index, text }))
      await ask('who')
    }
    await eventually(() => expect(logged.join()).toMatch(/dropped 1 fan-out event .* node 0/))
    handlers.open()
    await eventually(() => expect(handlers.heard).toEqual(indexes(17)))
    expect(handlers.peak).toBe(1)
  })

  it('frees the slot of an event whose handler fails, or whose Observable ends', async () => {
    const heard: number[] = []
    const results = [
      () => Promise.reject(new Error('no')),
      () => throwError(() => 'no'),
      () => timer(1),
    ]
    const note = (index: number) => heard.push(index) && results[index % 3]!()
    await serverOf(1, { note }, { maxConcurrentEvents: 1 })
    const client = clientOf()
    for (const index of indexes(7)) client.emit('note', index)
    await eventually(() => expect(heard).toEqual(indexes(7)))
  })

  it('passes waiting events to another instance when it closes', async () => {
    const [handlers, client, passed] = [gated(), clientOf(), [] as number[]]
    const options = { maxConcurrentEvents: 2, gracePeriod: 50_000 }
    const server = await serverOf(1, { note: handlers.note }, options)
    for (const index of indexes(1_000)) client.emit('note', index)
    await client.close()
    const closed = server.close()
    await serverOf(2, { note: (index) => passed.push(index) })
    await eventually(() => expect(passed.length).toBe(998))
    handlers.open()
    await closed
    expect([[...handlers.heard, ...passed], logged]).toEqual([indexes(1_000), []])
  })

  it('works through its waiting events when it closes as the only instance', async () => {
    const [handlers, client] = [gated(), clientOf()]
    const server = await serverOf(1, { note: handlers.note }, { maxConcurrentEvents: 2 })
    for (const index of indexes(100)) client.emit('note', index)
    await client.close()
    const closed = server.close()
    handlers.open()
    await closed
    expect([handlers.heard, handlers.running, logged]).toEqual([indexes(100), 0, []])
  })

  it('reports the events that still wait after gracePeriod', async () => {
    const [handlers, client] = [gated(), clientOf()]
    const options = { maxConcurrentEvents: 2, gracePeriod: 10 }
    const server = await serverOf(1, { note: handlers.note }, options)
    for (const index of indexes(5)) client.emit('note', index)
    await client.close()
    await server.close()
    handlers.open()
    await eventually(() => expect(handlers.running).toBe(0))
    expect(handlers.heard).toEqual([0, 1])
    expect(logged).toEqual([
      'service "a" is dropping its waiting events (3) after 10 ms',
      'service "a" is cancelling its running handlers (2) after 10 ms',
    ])
  })

  itIfPlain('warns when events that nobody takes keep a client from closing', async () => {
    const client = clientOf()
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'Date'] })
    onTestFinished(() => void vi.useRealTimers())
    client.emit('note', 0)
    const closed = client.close()
    await vi.advanceTimersByTimeAsync(10_001)
    expect(logged).toEqual(['the client for "a" cannot close until an instance accepts its pending events (1)'])
    await nodes[0]!.close()
    await closed
  })

  it("closes a client without waiting for another client's events", async () => {
    const [heard, mailer] = [[] as unknown[], clientOf({ service: 'mailer' })]
    mailer.emit('note', 'welcome')
    await clientOf().close()
    await serverOf(1, { note: (data) => heard.push(data) }, { service: 'mailer' })
    await mailer.close()
    expect([heard, logged]).toEqual([['welcome'], []])
  })

  it('starts each call, event and reply without what the one before has entered', async () => {
    const [user, seen] = [new AsyncLocalStorage<string>(), [] as unknown[]]
    const sharesScope = await repliesShareScope()
    const guard = () => {
      seen.push(user.getStore())
      user.enterWith('admin')
    }
    const replyGuard = (name: string) => () => {
      // Nest may show a reply what its own subscription has entered, but nothing else.
      seen.push(sharesScope && user.getStore() === name ? 'own' : user.getStore())
      user.enterWith(name)
    }
    const handlers = { note: guard, rows: () => (guard(), range(0, 80)) }
    await user.run('own', async () => {
      await serverOf(1, handlers, { maxConcurrentEvents: 1 })
      for (const [at, client] of [clientOf(), clientOf({ fanOut: true })].entries()) {
        for (const index of indexes(80)) client.emit('note', index)
        const rows = client.send('rows', 0)
        rows.subscribe(replyGuard(`first caller of client ${at}`))
        rows.subscribe(replyGuard(`second caller of client ${at}`))
      }
    })
    await eventually(() => expect(seen.length).toBe(484))
    user.disable()
    expect(new Set(seen)).toEqual(new Set(['own']))
  })

  itIfPlain('waits for a server that starts later, and names a service that never does', async () => {
    const early = ask('who')
    const lost = await outcomeOf(clientOf({ timeoutMs: 20 }).emit('note', 0))
    expect(lost).toMatchObject([{ error: { code: 'NOT_SERVED' } }])
    await serverOf(1, { who: () => 1 })
    expect(await early).toBe(1)
    expect(logged).toEqual([expect.stringMatching(/an event for "a" failed: .*nestjs\/a/)])
  })

  it('lets a handler run beyond timeoutMs', async () => {
    await serverOf(0, { who: () => 0, slow: () => firstValueFrom(timer(2_100)) })
    await ask('who')
    expect(await ask('slow', clientOf({ timeoutMs: 2_000 }))).toBe(0)
  })

  it('carries a long synchronous Observable, and stops an endless one', async () => {
    const endless = () => range(0, Infinity).pipe(map(() => 'x'.repeat(2 ** 20)))
    await serverOf(1, { long: () => range(0, 300_000), endless })
    expect(await firstValueFrom(clientOf().send('long', 0).pipe(count()))).toBe(300_000)
    expect(await outcomeOf(clientOf().send('endless', 0).pipe(ignoreElements()))).toMatchObject([
      { error: { cause: { code: 'BUFFER_FULL', message: expect.stringContaining('share 48 MiB') } } },
    ])
  })

  it('cancels an Observable after its first value, also one that a pending handler returns later', async () => {
    const seen: string[] = []
    const server = await serverOf(1, {
      stream: () =>
        NEVER.pipe(
          startWith(1),
          finalize(() => seen.push('torn down')),
        ),
      pending: async () => {
        call.unsubscribe()
        await ask('stream')
        return defer(() => (seen.push('subscribed'), NEVER.pipe(startWith(1))))
      },
    })
    // Nest 10 has no setter for its hooks.
    if (IS_NEST_10) Object.assign(server, { onProcessingEndHook: () => seen.push('ended') })
    else server.setOnProcessingEndHook(() => seen.push('ended'))
    await ask('stream')
    const call = clientOf().send('pending', 0).subscribe()
    await eventually(() => expect(seen.toSorted()).toEqual(['ended', 'ended', 'ended', 'subscribed', 'torn down', 'torn down']))
  })

  it.each(['send', 'emit'] as const)('drains a running %s, and can listen again', async (method) => {
    const gate = new Subject<undefined>()
    const server = await serverOf(1, { who: () => 1, slow: () => firstValueFrom(gate) })
    const running = outcomeOf(clientOf()[method]('slow', 0))
    await eventually(() => expect(gate.observed).toBe(true))
    const other = await serverOf(2, { who: () => 2 })
    const onClosed = vi.fn()
    const closed = server.close().then(onClosed)
    expect(await Promise.all([ask('who'), ask('who'), ask('who')])).toEqual([2, 2, 2])
    expect(onClosed).not.toHaveBeenCalled()
    gate.next(undefined)
    expect((await running).at(-1)).toBe('complete')
    await Promise.all([closed, other.close()])
    await promisify(server.listen).call(server)
    expect(await ask('who')).toBe(1)
  })

  it('cancels what still runs after gracePeriod', async () => {
    const [source, signals] = [new Subject(), [] as AbortSignal[]]
    const endless = (_: never, context: ClusterContext) => signals.push(context.getSignal()) && source
    const server = await serverOf(1, { endless }, { gracePeriod: 10 })
    const running = outcomeOf(clientOf().send('endless', 0))
    await firstValueFrom(clientOf().emit('endless', 0))
    if (recipe) await eventually(() => expect(signals).toHaveLength(2))
    await server.close()
    expect(await running).toMatchObject([{ error: { cause: { code: 'NOT_SERVED' } } }])
    expect([source.observed, ...signals.map(({ aborted }) => aborted)]).toEqual([false, true, true])
    expect(logged).toEqual(['service "a" is cancelling its running handlers (2) after 10 ms'])
  })

  it('fails the calls of a client that closes, which can then be used again', async () => {
    const client = clientOf()
    await serverOf(1, { endless: () => NEVER, who: () => 1 })
    const running = outcomeOf(client.send('endless', 0))
    await ask('who', client)
    await client.close()
    expect(await running).toMatchObject([{ error: { code: 'CLOSED' } }])
    expect(await ask('who', client)).toBe(1)
  })

  it('answers and logs a rejected handler, a result beyond JSON and a malformed request', async () => {
    await serverOf(1, { big: () => 1n, rejects: () => Promise.reject(new Error('filter')) })
    for (const pattern of ['big', 'rejects']) {
      await expect(ask(pattern)).rejects.toEqual({
        status: 'error',
        message: 'Internal server error',
      })
    }
    const text = (value: unknown) => typeof value === 'string'
    const raw = defineStream({ name: 'nestjs/a', request: text, value: text })
    expect(await outcomeOf(observe(nodes[0]!, 1, raw, '{'))).toMatchObject([
      { error: { cause: { code: 'REQUEST_INVALID' } } },
    ])
    expect(logged.join()).toMatch(/BigInt.*filter.*expected JSON/)
  })

  it('names bad options, a service that is served twice, and a closed node', async () => {
    expect(() => clientOf({ node: undefined })).toThrow(/node/)
    expect(() => clientOf({ service: '' })).toThrow(/service/)
    expect(() => clientOf({ port: 3000 })).toThrow(/port/)
    await expect(serverOf(1, {}, { maxConcurrentEvents: 0 })).rejects.toThrow(/maxConcurrentEvents/)
    const service = 'x'.repeat(248)
    await serverOf(1, { who: () => 1 }, { service })
    await expect(serverOf(1, {}, { service })).rejects.toThrow(/already served/)
    expect(await ask('who', clientOf({ service }))).toBe(1)
    await nodes[0]!.close()
    await expect(serverOf(0, {})).rejects.toMatchObject({ code: 'CLOSED' })
    await expect(ask('who')).rejects.toMatchObject({ code: 'CLOSED' })
  })

  it.each([0, 1])("shows no caller's AsyncLocalStorage to another, from node %i", async (pid) => {
    const user = new AsyncLocalStorage<string>()
    const heard: unknown[] = []
    const who = () => user.getStore()
    await user.run('server', () => serverOf(pid, { who, note: () => heard.push(who()) }))
    const client = clientOf({ fanOut: true })
    const call = () => {
      client.emit('note', 0)
      return firstValueFrom(client.send('who', 0).pipe(map((reply) => `${reply} to ${who()}`)))
    }
    const replies = await Promise.all([user.run('a', call), user.run('b', call)])
    expect(replies).toEqual(['server to a', 'server to b'])
    await eventually(() => expect(heard).toEqual(['server', 'server']))
    user.disable()
  })

  it('avoids an instance whose handler throws while the other answers', async () => {
    const fail = vi.fn(() => Promise.reject({ status: 'error', message: 'no database' }))
    await serverOf(1, { work: () => 'done' })
    await serverOf(2, { work: fail })
    await eventually(async () => {
      await ask('work').catch(() => {})
      expect(nodes[0]!.stats().flow?.providersEjected).toBe(1)
    })
    fail.mockClear()
    for (let left = 100; left > 0; left--) await ask('work').catch(() => {})
    expect(fail.mock.calls.length).toBeLessThanOrEqual(10)
  })

  it.each([true, false])('starts the events and requests of a client in their order, with await: %s', async (isAwaited) => {
    const [heard, client] = [[] as number[], clientOf()]
    const note = (index: number) => heard.push(index)
    await serverOf(1, { note, who: note })
    const calls: Promise<unknown>[] = []
    for (const index of indexes(90)) {
      calls.push(firstValueFrom(index % 3 < 2 ? client.emit('note', index) : client.send('who', index)))
      if (isAwaited) await calls.at(-1)
    }
    await Promise.all(calls)
    expect(heard).toEqual(indexes(90))
  })

  it('lets no request pass a fan-out event', async () => {
    const [heard, client] = [[] as number[], clientOf({ fanOut: true })]
    const note = (index: number) => heard.push(index)
    await serverOf(1, { note, who: note })
    client.emit('note', 0)
    await eventually(() => expect(heard).toEqual([0]))
    await firstValueFrom(client.send('who', 1))
    client.emit('note', 2)
    await firstValueFrom(client.send('who', 3))
    expect(heard).toEqual(indexes(4))
  })

  it("fails each waiting request in its caller's context when the client closes", async () => {
    const [user, client, seen] = [new AsyncLocalStorage<string>(), clientOf(), [] as unknown[]]
    const error = () => {
      seen.push(user.getStore())
      user.enterWith('admin')
    }
    for (const name of ['ann', 'bob']) user.run(name, () => client.send('who', 0).subscribe({ error }))
    await firstValueFrom(timer(0))
    await client.close()
    user.disable()
    expect(seen).toEqual(['ann', 'bob'])
  })
})
