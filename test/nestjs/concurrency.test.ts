/** A server that limits its message handlers. */
import { ClusterClient, ClusterServer } from 'rx-cluster/nestjs'
import { type AsyncWorld, simulateAsync } from 'rx-cluster/testing'
import { NEVER, type Observable, firstValueFrom, startWith, timer } from 'rxjs'
import { expect, it } from 'vitest'

/** Subscribes to a call. Its `end` is "open", "complete" or the code of its error. */
function see(call: Observable<unknown>) {
  const seen = { end: 'open' }
  const subscription = call.subscribe({ complete: () => (seen.end = 'complete'), error: ({ code }) => (seen.end = code) })
  return Object.assign(seen, { subscription })
}

function withServer(body: (parts: ReturnType<typeof open>, world: AsyncWorld) => Promise<void>) {
  return simulateAsync({ peers: 2, connected: true }, async (world) => {
    const parts = open(world)
    await world.sleep(100)
    await body(parts, world)
  })
}

function open(world: AsyncWorld) {
  const started: unknown[] = []
  const server = world.as(1, (node) => new ClusterServer({ node, service: 'users', concurrency: 2 }))
  server.addHandler('sleep', (ms) => (started.push(ms), firstValueFrom(timer(ms))))
  server.addHandler('follow', async () => NEVER.pipe(startWith(0)))
  server.addHandler('event', async (value) => void started.push(value), true)
  world.as(1, () => server.listen(() => undefined))
  const client = world.as(2, (node) => new ClusterClient({ node, service: 'users', timeoutMs: 1_000 }))
  const send = (pattern: string, data = 0) => world.as(2, () => see(client.send(pattern, data)))
  return { server, client, started, send }
}

it('starts requests in order as handlers end, also one whose caller has left', () =>
  withServer(async ({ send, started }, world) => {
    const calls = [300, 400, 101, 102].map((ms) => send('sleep', ms))
    await world.sleep(100)
    world.as(2, () => calls[0]?.subscription.unsubscribe())
    await world.sleep(100)
    expect(started).toEqual([300, 400])
    await world.sleep(500)
    expect([started, calls.map(({ end }) => end)]).toEqual([[300, 400, 101, 102], ['open', 'complete', 'complete', 'complete']])
  }))

it('takes events and health checks while it is full, and times a waiting request out', () =>
  withServer(async ({ send, client, started }, world) => {
    const streams = [send('follow'), send('follow')]
    const waiting = send('sleep', 1)
    const ping = send('rx-cluster/ping')
    world.as(2, () => client.emit('event', 'event'))
    await world.sleep(1_100)
    expect([ping.end === 'open', waiting.end, started]).toEqual([false, 'REQUEST_TIMEOUT', ['event']])
    world.as(2, () => streams[0]?.subscription.unsubscribe())
    const later = send('sleep', 2)
    await world.sleep(100)
    expect([later.end, started]).toEqual(['complete', ['event', 2]])
    world.as(2, () => streams[1]?.subscription.unsubscribe())
  }))

it('finishes the waiting requests when it closes', () =>
  withServer(async ({ send, server }, world) => {
    const calls = [100, 100, 100, 100, 100].map((ms) => send('sleep', ms))
    await world.sleep(50)
    void world.as(1, () => server.close())
    await world.sleep(500)
    expect(calls.map(({ end }) => end)).toEqual(Array(5).fill('complete'))
  }))

it.each([0, 1.5, '2'])('refuses a concurrency of %j', (concurrency) =>
  withServer(async (_, world) => {
    const create = () => new ClusterServer({ node: world.node(1), service: 'other', concurrency: concurrency as number })
    expect(create).toThrow(/concurrency: expected/)
  }),
)
