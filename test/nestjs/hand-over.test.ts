/** A closing server takes back each waiting event that no other instance has read. */
import { createNode } from 'rx-cluster'
import { ClusterServer } from 'rx-cluster/nestjs'
import type { AsyncWorld } from 'rx-cluster/testing'
import { firstValueFrom, timer } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { captureLog, clientOf, listening, simulated, upTo } from './simulated.ts'

const EVENTS = 300
const sorted = (...instances: { heard: unknown[] }[]) => instances.flatMap(({ heard }) => heard as number[]).toSorted((a, b) => a - b)

/** Starts node 2 with a backlog. By default, it can finish that by itself within its grace period. */
async function backlogged(world: AsyncWorld, { dataOf = (index: number): unknown => index, handlerMs = 10, client = { service: 'billing' } as object } = {}) {
  const heard: unknown[] = []
  const options = { service: 'billing', maxConcurrentEvents: 1, gracePeriod: 4_500 }
  const server = world.as(2, (node) => new ClusterServer({ node, ...options }))
  const handle = (value: unknown) => firstValueFrom(timer(handlerMs)).then(() => heard.push(value))
  server.addHandler('mail', handle, true)
  world.as(2, () => server.listen(() => {}))
  const { emit } = clientOf(world, client)
  await Promise.all(upTo(EVENTS).map((index) => emit('mail', dataOf(index))))
  return { heard, close: () => world.as(2, () => server.close()) }
}

describe.each([1, 2, 3])('if the only receiver closes after %i ms', (delayMs) => {
  it.each([
    ['no other instance', false],
    ['a paused instance', true],
  ])('runs the events itself, beside %s', (_, hasPaused) =>
    simulated(async (world) => {
      const logged = captureLog()
      const closing = await backlogged(world)
      const receiver = listening(world, 3, 'mail')
      if (hasPaused) listening(world, 4, 'mail')
      await world.sleep(100)
      if (hasPaused) world.pause(4)
      const closed = closing.close()
      await world.sleep(delayMs)
      await world.as(3, () => receiver.server.close())
      await world.as(3, (node) => node.close())
      await closed
      expect([sorted(closing, receiver), logged]).toEqual([upTo(EVENTS), []])
    }),
  )
})

it('runs an event itself that is too large for the receiver', () =>
  simulated(async (world) => {
    const logged = captureLog()
    const dataOf = (index: number) => (index === 200 ? 'x'.repeat(9_000) : index)
    const closing = await backlogged(world, { dataOf })
    await world.as(3, () => createNode('cluster.json', 3, { maxMessageBytes: 4_096 }))
    const receiver = listening(world, 3, 'mail')
    await world.sleep(500)
    await closing.close()
    expect(receiver.heard).not.toEqual([])
    expect([new Set([...closing.heard, ...receiver.heard]), logged]).toEqual([new Set(upTo(EVENTS).map(dataOf)), []])
  }))

it('goes on after a short outage of its receiver, whose only slot a long request has taken', () =>
  simulated(async (world) => {
    const logged = captureLog()
    const closing = await backlogged(world, { handlerMs: 100 })
    await world.as(3, () => createNode('cluster.json', 3, { maxStreams: 8 }))
    const receiver = listening(world, 3, 'mail', {}, { concurrency: 1 })
    receiver.server.addHandler('report', () => firstValueFrom(timer(20_000)))
    await world.sleep(500)
    const closed = closing.close()
    await world.sleep(5)
    const { client } = clientOf(world, { service: 'billing' })
    world.as(1, () => client.send('report', 1).subscribe({ error() {} }))
    await world.sleep(5)
    world.pause(3)
    await world.sleep(500)
    world.resume(3)
    await closed
    expect([sorted(closing, receiver), logged]).toEqual([upTo(EVENTS), []])
  }))

it.each([2, 3, 4])('gives no event to a new instance without its pattern, if the receiver closes after %i ms', (delayMs) =>
  simulated(async (world) => {
    const logged = captureLog()
    const closing = await backlogged(world, { client: {} })
    const receiver = listening(world, 3, 'mail')
    await world.sleep(100)
    const closed = closing.close()
    await world.sleep(delayMs)
    void world.as(3, () => receiver.server.close())
    await world.sleep(30)
    listening(world, 4, 'other')
    await closed
    expect([sorted(closing, receiver), logged]).toEqual([upTo(EVENTS), []])
  }))

it('runs the events itself that wait for an instance when its node closes', () =>
  simulated(async (world) => {
    const logged = captureLog()
    const closing = await backlogged(world)
    const receiver = listening(world, 3, 'mail')
    await world.sleep(100)
    const closed = closing.close()
    await world.sleep(2)
    void world.as(3, () => receiver.server.close())
    await world.sleep(30)
    void world.as(2, (node) => node.close())
    await closed
    expect([sorted(closing, receiver), logged]).toEqual([upTo(EVENTS), []])
  }))

it('stops asking an instance whose server has closed', () =>
  simulated(async (world) => {
    const closing = await backlogged(world)
    const receiver = listening(world, 3, 'mail')
    await world.sleep(100)
    const closed = closing.close()
    await world.as(3, () => receiver.server.close())
    await world.sleep(300)
    const failedCalls = () => world.node(2).stats().calls?.reduce((sum, { side, failed }) => sum + (side === 'caller' ? failed : 0), 0)
    const failedBefore = failedCalls()
    await world.sleep(1_000)
    expect(failedCalls()).toBe(failedBefore)
    await closed
  }))
