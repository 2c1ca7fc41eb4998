/** Events by pattern while their service or their sender stalls. */
import 'reflect-metadata'
import { Logger } from '@nestjs/common'
import { expect, it, onTestFinished, vi } from 'vitest'
import { ClusterClient, ClusterServer } from 'rx-cluster/nestjs'
import { type AsyncWorld, type SimulationOptions, simulateAsync } from 'rx-cluster/testing'

const upTo = (length: number) => Array.from({ length }, (_, index) => index)

/** Node 1 emits. */
function tools(world: AsyncWorld) {
  const logged: string[] = []
  for (const level of ['warn', 'error'] as const) {
    const spy = vi
      .spyOn(Logger.prototype, level)
      .mockImplementation((text) => void (/event/.test(text) && logged.push(text)))
    onTestFinished(() => spy.mockRestore())
  }
  const client = world.as(1, (node) => new ClusterClient({ node }))
  const ends = { complete: 0, failed: 0 }
  let sent = 0
  async function serve(pid: number) {
    const heard: number[] = []
    world.as(pid, (node) => {
      const server = new ClusterServer({ node, service: 'mail' })
      server.addHandler('sale', async (value: number) => void heard.push(value), true)
      server.listen(() => {})
    })
    await world.sleep(500)
    return heard
  }
  async function emit(count: number, everyMs = 200) {
    for (const _ of upTo(count)) {
      world.as(
        1,
        () =>
          void client
            .emit('sale', sent++)
            .subscribe({ complete: () => ends.complete++, error: () => ends.failed++ }),
      )
      if (everyMs > 0) await world.sleep(everyMs)
    }
  }
  const close = () => world.as(1, (node) => client.close().then(() => node.close()))
  return { world, logged, ends, serve, emit, close }
}

const run = (
  body: (all: ReturnType<typeof tools>) => Promise<void>,
  limits: SimulationOptions['limits'] = {},
) =>
  simulateAsync({ peers: 3, connected: true, limits }, (world) =>
    body(tools(world)),
  )

it.each([6_100, 15_000, 60_000])(
  'a service that stalls for %i ms gets each event once and in order',
  (ms) =>
    run(async ({ world, logged, ends, serve, emit }) => {
      const heard = await serve(2)
      await emit(5)
      world.pause(2)
      await emit(50, ms / 50)
      world.resume(2)
      await emit(20)
      expect([heard, ends, logged]).toEqual([upTo(75), { complete: 75, failed: 0 }, []])
    }),
)

it('an event whose confirmation is lost runs once', () =>
  run(async ({ world, ends, serve, emit }) => {
    const heard = await serve(2)
    await emit(1)
    world.inject('cut 2>1')
    await emit(1)
    expect([heard, ends.complete]).toEqual([[0, 1], 1])
    world.pause(2)
    await world.sleep(15_000)
    world.inject('heal; resume 2')
    await emit(1, 10_000)
    expect([heard, ends]).toEqual([[0, 1, 2], { complete: 3, failed: 0 }])
  }))

it('the first events of a client wait too, and a close waits while they are sent again', { tags: 'slow' }, () =>
  run(async ({ world, serve, emit, close }) => {
    const heard = await serve(2)
    world.pause(2)
    await world.sleep(15_000)
    await emit(2_500, 0)
    await world.sleep(100)
    world.resume(2)
    while (heard.length === 0) await world.sleep(1)
    await close()
    await world.sleep(1_000)
    expect(heard).toEqual(upTo(2_500))
  }))

it('a sender that wakes, emits and closes at once loses nothing', () =>
  run(async ({ world, serve, emit, close }) => {
    const heard = [await serve(2), await serve(3)]
    world.pause(1)
    await world.sleep(15_000)
    world.resume(1)
    await emit(20, 0)
    await close()
    expect(heard.flat().toSorted((a, b) => a - b)).toEqual(upTo(20))
  }))

it('beside a healthy instance, an event in flight fails', () =>
  run(async ({ world, ends, serve, emit }) => {
    const [, healthy] = [await serve(2), await serve(3)]
    world.pause(2)
    await emit(100)
    expect(ends).toEqual({ complete: healthy.length, failed: 100 - healthy.length })
    expect(ends.failed).toBeGreaterThan(0)
  }))

it('with callsAfterStall: send, a sender that wakes fails the events for an instance that has left meanwhile', () =>
  run(async ({ world, ends, serve, emit }) => {
    const [, healthy] = [await serve(2), await serve(3)]
    await emit(2)
    world.pause(1)
    await world.sleep(15_000)
    world.inject('crash 2; resume 1')
    await emit(20, 0)
    await world.sleep(20_000)
    expect(ends).toEqual({ complete: healthy.length + 1, failed: 21 - healthy.length })
    expect(ends.failed).toBeGreaterThan(0)
  }, { callsAfterStall: 'send' }))

it('a sender that wakes gives its new events to the instance that is still there', () =>
  run(async ({ world, ends, serve, emit }) => {
    const [, healthy] = [await serve(2), await serve(3)]
    await emit(2)
    world.pause(1)
    await world.sleep(15_000)
    world.inject('crash 2; resume 1')
    await emit(20, 0)
    await world.sleep(20_000)
    expect([healthy.length, ends]).toEqual([21, { complete: 22, failed: 0 }])
  }))

it('a sender that wakes fails its earlier events for an instance that has left meanwhile', () =>
  run(async ({ world, ends, serve, emit }) => {
    const [, healthy] = [await serve(2), await serve(3)]
    await emit(2)
    world.pause(2)
    await emit(20, 0)
    await world.sleep(10)
    world.pause(1)
    await world.sleep(15_000)
    world.inject('crash 2; resume 1')
    await world.sleep(20_000)
    expect(ends).toEqual({ complete: healthy.length + 1, failed: 21 - healthy.length })
    expect(ends.failed).toBeGreaterThan(0)
  }))

it('an event for a service that has crashed fails', () =>
  run(async ({ world, ends, serve, emit }) => {
    await serve(2)
    world.crash(2)
    await emit(1, 6_000)
    expect(ends).toEqual({ complete: 0, failed: 1 })
  }))

it('another instance gets the parked events, except one that may have run', () =>
  run(async ({ world, serve, emit }) => {
    const first = await serve(2)
    world.pause(2)
    await emit(1, 15_000)
    await emit(2)
    const second = await serve(3)
    world.resume(2)
    await world.sleep(5_000)
    expect([first, second]).toEqual([[0], [1, 2]])
  }))

it.each(['close', 'time'])('logs the number of the events that the bound and the %s drop', (end) =>
  run(
    async ({ world, logged, ends, serve, emit, close }) => {
      await serve(2)
      world.pause(2)
      await world.sleep(15_000)
      await emit(30, 10)
      await (end === 'close' ? close() : world.sleep(320_000))
      expect(ends).toEqual({ complete: 30, failed: 0 })
      expect(logged).toEqual([
        'dropped 21 events for the silent service "mail": topicBufBytes is used up',
        expect.stringContaining('dropped 9 events'),
      ])
    },
    { topicBufBytes: 5_000 },
  ),
)

it('with maxStallMs: 0, the log names the silent node', () =>
  run(
    async ({ world, logged, serve, emit }) => {
      await serve(2)
      await emit(1)
      world.pause(2)
      await world.sleep(15_000)
      await emit(2)
      expect(logged).toEqual([
        expect.stringMatching(/"sale" are dropped, .* silent \(2\)$/),
      ])
    },
    { maxStallMs: 0 },
  ))

it("a client's first events reach a service whose process is busy", () =>
  run(
    async ({ world, logged, serve, emit }) => {
      const heard = await serve(2)
      world.pause(2)
      await emit(8, 500)
      world.resume(2)
      await world.sleep(1_000)
      expect([heard, logged]).toEqual([upTo(8), []])
    },
    { maxStallMs: 0 },
  ))

it("a client's first event fails at its timeout if a peer has yet to send its patterns", () =>
  run(
    async ({ world, serve }) => {
      await serve(2)
      world.pause(2)
      const failed = vi.fn()
      world.as(1, (node) => new ClusterClient({ node, timeoutMs: 2_000 }).emit('sale', 0).subscribe({ error: failed }))
      await world.sleep(3_100)
      expect(failed.mock.calls).toMatchObject([[{ code: 'NOT_SERVED' }]])
    },
    { maxStallMs: 0 },
  ))
