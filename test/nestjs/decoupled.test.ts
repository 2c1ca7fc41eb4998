/** A decoupled client, in virtual time. */
import 'reflect-metadata'
import { AsyncLocalStorage } from 'node:async_hooks'
import { Logger } from '@nestjs/common'
import { ClusterClient, ClusterContext, ClusterServer } from 'rx-cluster/nestjs'
import { type AsyncWorld, type SimulationOptions, simulateAsync } from 'rx-cluster/testing'
import { NEVER, type Observable, interval, lastValueFrom, tap, timer } from 'rxjs'
import { describe, expect, it, onTestFinished, vi } from 'vitest'

const upTo = (length: number) => Array.from({ length }, (_, index) => index)
const OFF = { maxStallMs: 0 }

/** Node 1 calls. */
function tools(world: AsyncWorld, options: object) {
  const logged: string[] = []
  for (const level of ['warn', 'error'] as const) {
    const spy = vi.spyOn(Logger.prototype, level).mockImplementation((text) => void (/event/.test(text) && logged.push(text)))
    onTestFinished(() => spy.mockRestore())
  }
  const node = world.as(1, (own) => own)
  const client = world.as(1, () => new ClusterClient({ node, decoupled: true, ...options }))
  let sent = 0
  async function serve(pid: number, work?: (context: ClusterContext) => unknown) {
    const heard: number[] = []
    const server = world.as(pid, (own) => new ClusterServer({ node: own, service: 'mail' }))
    server.addHandler('sale', async (value: number) => void heard.push(value), true)
    server.addHandler('work', async (_: unknown, context: ClusterContext) => work?.(context))
    world.as(pid, () => server.listen(() => {}))
    await world.sleep(500)
    return { heard, server }
  }
  async function timed(work: () => Promise<unknown>) {
    const startMs = Date.now()
    await world.as(1, work)
    return Date.now() - startMs
  }
  /** Returns how long the emits took. */
  const emit = (count: number) => timed(() => Promise.all(upTo(count).map(() => lastValueFrom(client.emit('sale', sent++)))))
  const counts = () => node.stats().calls!.find(({ name }) => name === 'mail/sale')
  return { world, node, client, logged, serve, timed, emit, counts }
}

const runWith = (options: object) => (limits: SimulationOptions['limits'], body: (all: ReturnType<typeof tools>) => Promise<void>) =>
  simulateAsync({ peers: 3, connected: true, limits }, (world) => body(tools(world, options)))

describe.each([{}, { service: 'mail', timeoutMs: 100 }])('events with %o', (options) => {
  const run = runWith(options)

  describe.each([OFF, {}])('and the limits %o', (key) => {
    const small = { ...key, topicBufBytes: 4_900 }

    it.each(['client', 'node'] as const)('are slowed by an instance that answers, and leave before the %s closes', (closing) =>
      run(small, async (all) => {
        const { heard } = await all.serve(2)
        expect(await all.emit(300)).toBeGreaterThan(30)
        expect(heard.length).toBeLessThan(300)
        await all.timed(() => all[closing].close())
        expect([heard, all.logged, all.counts()]).toMatchObject([upTo(300), [], { succeeded: 300 }])
      }),
    )

    it('neither fail nor wait after a crash, and are logged and counted', () =>
      run(small, async ({ world, client, logged, serve, timed, emit, counts }) => {
        await serve(2)
        await emit(1)
        await world.sleep(100)
        world.crash(2)
        await world.sleep(500)
        expect(await emit(100)).toBe(0)
        expect(await timed(() => client.close())).toBeLessThan(100)
        expect(counts()).toMatchObject({ succeeded: 1, failed: 100, running: 0, waiting: 0 })
        expect(logged).toEqual([
          'dropped 91 events for the service "mail": no instance is answering, and topicBufBytes is used up',
          'dropped 9 events for the service "mail": the client has closed before an instance answered',
        ])
      }))

    it('outlast a reset connection', () =>
      run(small, async ({ world, logged, serve, emit }) => {
        const { heard } = await serve(2)
        await emit(1)
        const sending = emit(100)
        await world.sleep(5)
        world.inject('reset 1-2')
        await Promise.all([sending, world.sleep(3_000)])
        expect([heard, logged]).toEqual([upTo(101), []])
      }))

    it.each([[[2]], [[2, 3]]])('hold up a close only until a frozen instance of %o is lost', { tags: 'slow' }, (pids) =>
      run(key, async ({ world, client, logged, serve, timed, emit, counts }) => {
        for (const pid of pids) await serve(pid)
        await emit(2)
        await world.sleep(100)
        world.pause(2)
        await emit(10)
        expect(await timed(() => client.close())).toSatisfy((ms: number) => ms > 3_000 && ms < 11_500)
        expect(logged.at(-1)).toContain(`dropped ${counts()!.failed} events`)
        expect(counts()).toMatchObject({ running: 0, waiting: 0 })
      }),
    )
  })

  it('wait for a frozen service up to the bound, and stop slowing their sender', () =>
    run({ topicBufBytes: 4_900 }, async ({ world, serve, emit, counts }) => {
      const { heard } = await serve(2)
      world.pause(2)
      expect(await emit(50)).toBeLessThan(6_500)
      await world.sleep(40_000)
      expect(await emit(50)).toBe(0)
      expect(counts()).toMatchObject({ succeeded: 0, failed: 91, running: 0, waiting: 9 })
      world.resume(2)
      await world.sleep(5_000)
      expect([heard, counts()]).toMatchObject([upTo(9), { succeeded: 9, failed: 91, waiting: 0 }])
    }))

  it.each([1, 2])('arrive once at two instances, although node %i stalls', (pid) =>
    run({}, async ({ world, logged, serve, emit }) => {
      const instances = [await serve(2), await serve(3)]
      await emit(20)
      world.pause(pid)
      await world.sleep(50_000)
      world.resume(pid)
      await emit(20)
      await world.sleep(10_000)
      expect([instances.flatMap(({ heard }) => heard).toSorted((a, b) => a - b), logged]).toEqual([upTo(40), []])
    }),
  )

  it.each([OFF, {}])('leave if the node closes right behind their emit, with %o', (key) =>
    run(key, async ({ node, serve, timed, emit }) => {
      const { heard } = await serve(2)
      await Promise.all([emit(3), timed(() => node.close())])
      expect(heard).toEqual(upTo(3))
    }),
  )

  it('leave if the node closes while they are sent again', { tags: 'slow' }, () =>
    run({}, async ({ world, node, serve, timed, emit }) => {
      const { heard } = await serve(2)
      world.pause(2)
      await world.sleep(15_000)
      await Promise.all([emit(2_500), world.sleep(500)])
      world.resume(2)
      while (heard.length === 0) await world.sleep(1)
      await timed(() => node.close())
      expect(heard).toEqual(upTo(2_500))
    }))

  it('fail if they are invalid or too large, or if the node has closed', () =>
    run({ maxMessageBytes: 10_000 }, async ({ node, client, serve, timed }) => {
      await serve(2)
      const emit = (data: unknown) => timed(() => lastValueFrom(client.emit('sale', data)))
      await emit('x'.repeat(9_000))
      await expect(emit(1n)).rejects.toThrow('BigInt')
      await expect(emit('€'.repeat(4_000))).rejects.toMatchObject({ code: 'NOT_DELIVERED' })
      await timed(() => node.close())
      await expect(emit(1)).rejects.toMatchObject({ code: 'CLOSED' })
    }))
})

describe('in a flood', () => {
  const run = runWith({})
  const callsOf = ({ node }: ReturnType<typeof tools>) => node.stats().flow!.streamsObserved

  it('events share their calls, and run once and in order although their confirmations are lost', { tags: 'slow' }, () =>
    run({}, async (all) => {
      const { world, serve, emit, counts } = all
      const { heard } = await serve(2)
      await emit(600)
      await world.sleep(20)
      world.inject('cut 2>1')
      await emit(160)
      await world.sleep(20)
      expect([callsOf(all), heard.length]).toEqual([10, 760])
      world.pause(2)
      await world.sleep(15_000)
      const other = await serve(3)
      world.inject('heal; resume 2')
      await world.sleep(10_000)
      expect([heard, other.heard, counts()]).toMatchObject([upTo(760), [], { succeeded: 760, failed: 0, running: 0 }])
    }))

  it('events go singly if their batch is too large', () =>
    run({ maxMessageBytes: 1_024 }, async ({ world, serve, emit }) => {
      const { heard } = await serve(2)
      for (const count of [600, 160]) await Promise.all([emit(count), world.sleep(50)])
      expect(heard).toEqual(upTo(760))
    }))
})

it('a full window waits only 200 ms for an instance that has just frozen', { tags: 'slow' }, () =>
  runWith({})({}, async ({ world, serve, emit }) => {
    const { heard } = await serve(2)
    world.pause(2)
    expect(await emit(3_000)).toBe(200)
    await world.sleep(20_000)
    world.resume(2)
    await world.sleep(5_000)
    expect(heard).toEqual(upTo(3_000))
  }))

it('handlers that await events for their own full service do not block it', { tags: 'slow' }, () =>
  runWith({ service: 'own' })({}, async ({ world, node, client, logged, timed }) => {
    let ended = 0
    const emit = (pattern: string) => lastValueFrom(client.emit(pattern, 'x'.repeat(500_000)))
    await timed(async () => {
      const server = new ClusterServer({ node, service: 'own', maxConcurrentEvents: 1 })
      server.addHandler('first', () => world.sleep(100).then(() => emit('second')), true)
      server.addHandler('second', async () => void ended++, true)
      server.listen(() => {})
      for (const _ of upTo(70)) await emit('first')
    })
    await world.sleep(60_000)
    expect([ended, logged]).toEqual([70, [expect.stringContaining('may be waiting for each other')]])
  }))

it('a new client waits for the offer of a service that is busy', () =>
  runWith({ service: 'mail' })({ topicBufBytes: 4_900 }, async ({ world, client, serve, timed, emit }) => {
    const { heard } = await serve(2)
    world.pause(2)
    await Promise.all([emit(50), timed(() => client.close()), world.sleep(2_500).then(() => world.resume(2))])
    expect(heard).toEqual(upTo(50))
  }))

describe.each([{}, { service: 'mail' }])('a handler whose caller with %o leaves after 1 s', (options) => {
  it.each<[string, () => Observable<unknown>, string[], ('server' | 'node')?]>([
    ['reaches its end', () => timer(5_000), ['value 5', 'complete 5']],
    ['ends after its first value', () => interval(5_000), ['value 5', 'abort 5', 'unsubscribe 5']],
    ['ends at once if it has had a value', () => timer(0, 5_000), ['value 0', 'abort 1', 'unsubscribe 1']],
    ['is cancelled after 60 s without a value', () => NEVER, ['abort 61', 'unsubscribe 61']],
    ['is cancelled after gracePeriod', () => NEVER, ['abort 11', 'unsubscribe 11'], 'server'],
    ['is cancelled with its node', () => NEVER, ['abort 1', 'unsubscribe 1'], 'node'],
  ])('%s', (_, work, expected, closing) =>
    runWith(options)({}, async ({ world, client, serve }) => {
      const steps: string[] = []
      const { server } = await serve(2, (context) => {
        const startMs = Date.now()
        const note = (step: string) => () => steps.push(`${step} ${Math.round((Date.now() - startMs) / 1_000)}`)
        context.getSignal().addEventListener('abort', note('abort'))
        return work().pipe(tap({ next: note('value'), complete: note('complete'), unsubscribe: note('unsubscribe') }))
      })
      const call = world.as(1, () => client.send('work', 0).subscribe())
      await world.sleep(1_000)
      call.unsubscribe()
      if (closing) await world.as(2, (node) => ({ server, node })[closing].close())
      await world.sleep(70_000)
      expect(steps).toEqual(expected)
    }),
  )
})

it('a client that is not decoupled answers a request from the task of its close', () =>
  runWith({ decoupled: false })({}, async ({ world, client, serve }) => {
    await serve(2, () => 'done')
    const ask = () => lastValueFrom(client.send('work', 0))
    await world.as(1, ask)
    expect(await world.as(1, () => Promise.all([ask(), client.close()]))).toEqual(['done', undefined])
  }))

it('the headers follow a change of the metadata, and keep their own, also behind a proxy', () => {
  const metadata: Record<string, string> = { token: 'a', role: 'guest', version: '1' }
  const context = new ClusterContext([1, 'work', metadata, {} as never])
  context.getHeaders().set('role', 'admin').delete('version')
  metadata['user'] = 'ann'
  delete metadata['token']
  for (const one of [new Proxy(context, {}), context]) expect(Object.fromEntries(one.getHeaders())).toEqual({ role: 'admin', user: 'ann' })
  const double = Object.assign(Object.create(ClusterContext.prototype), { getMetadata: () => ({ user: undefined }) })
  expect([...double.getHeaders().keys()]).toEqual(['user'])
})

it('gives code that was written for NATS its values', () =>
  runWith({})({}, async ({ world, client, serve }) => {
    const { server } = await serve(2, (context) => context.getHeaders().set('user', 'ann') && context.getHeaders().get('user'))
    for (const end of [client, server]) end.on('error', () => {})
    const ask = (pattern: string) => world.as(1, () => lastValueFrom(client.send(pattern, 0)))
    expect(await ask('work')).toBe('ann')
    world.crash(2)
    await world.sleep(500)
    for (const pattern of ['work', 'unknown']) {
      const message = expect.stringMatching(`^Empty response[^(]+\\("${pattern}"\\)`)
      await expect(ask(pattern)).rejects.toMatchObject({ code: 'NOT_SERVED', message })
    }
  }))

it.each([80, 100, 300])('events pass a frozen instance, although the other one counts as slow, in bursts of %i', { tags: 'slow' }, (burst) =>
  runWith({})({}, async ({ world, logged, serve, emit }) => {
    const [frozen, slow] = [await serve(2), await serve(3)]
    world.inject('delay 20ms 1-3')
    for (const _ of upTo(50)) await Promise.all([emit(2), world.sleep(50)])
    world.pause(2)
    const before = slow.heard.length
    let waitedMs = 0
    for (const _ of upTo(40)) waitedMs += (await Promise.all([emit(burst), world.sleep(50)]))[0]
    expect(slow.heard.length - before).toBeGreaterThan(30 * burst)
    expect(waitedMs).toBeLessThan(500)
    world.resume(2)
    await world.sleep(1_000)
    expect([[...frozen.heard, ...slow.heard].toSorted((a, b) => a - b), logged]).toEqual([upTo(100 + 40 * burst), []])
  }))

it.each(['client', 'node'] as const)('a loop that awaits its fan-out events lets them leave before the %s closes', (closing) =>
  runWith({ service: 'mail', fanOut: true })({ topicBufBytes: 100_000 }, async ({ world, node, client, serve, timed }) => {
    world.inject('delay 0ms')
    const { heard } = await serve(2)
    await timed(async () => {
      for (const index of upTo(600)) await lastValueFrom(client.emit('sale', `${index}`.padEnd(500)))
      await { client, node }[closing].close()
    })
    await world.sleep(100)
    expect(heard.map(Number)).toEqual(upTo(600))
  }))

it('starts each event of a burst without what the one before has entered', () =>
  runWith({})({}, async ({ world, client, serve }) => {
    const [user, seen] = [new AsyncLocalStorage<string>(), [] as unknown[]]
    onTestFinished(() => user.disable())
    await serve(2, () => {
      seen.push(user.getStore())
      user.enterWith('admin')
    })
    world.as(1, () => upTo(2_000).forEach((index) => client.emit('work', index)))
    await world.sleep(1_000)
    expect([seen.length, new Set(seen)]).toEqual([2_000, new Set([undefined])])
  }))

it('keeps a request behind its event while other events are parked for a silent instance', () =>
  runWith({})({}, async ({ world, client, serve }) => {
    const silent = world.as(2, (node) => new ClusterServer({ node, service: 'mail' }))
    silent.addHandler('audit', async () => {}, true)
    world.as(2, () => silent.listen(() => {}))
    const { heard }: { heard: number[] } = await serve(3, () => [...heard])
    world.pause(2)
    await world.sleep(15_000)
    const answer = world.as(1, () => {
      client.emit('audit', 0)
      client.emit('sale', 7)
      return lastValueFrom(client.send('work', 0))
    })
    expect(await answer).toEqual([7])
  }))
