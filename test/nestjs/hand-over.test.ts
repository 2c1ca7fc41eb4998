/** A closing server takes back each waiting event that no other instance has read. */
import { createNode } from 'rx-cluster'
import { ClusterServer } from 'rx-cluster/nestjs'
import type { AsyncWorld } from 'rx-cluster/testing'
import { firstValueFrom, timer } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { captureLog, clientOf, listening, simulated, upTo } from './simulated.ts'

const EVENTS = 300

/** Starts node 2 with a backlog, which it can finish by itself within its grace period. */
async function backlogged(world: AsyncWorld, valueOf = (index: number): unknown => index) {
  const heard: unknown[] = []
  const options = { service: 'billing', maxConcurrentEvents: 1, gracePeriod: 4_500 }
  const server = world.as(2, (node) => new ClusterServer({ node, ...options }))
  const handle = (value: unknown) => firstValueFrom(timer(10)).then(() => heard.push(value))
  server.addHandler('mail', handle, true)
  world.as(2, () => server.listen(() => {}))
  const { emit } = clientOf(world, { service: 'billing' })
  await Promise.all(upTo(EVENTS).map((index) => emit('mail', valueOf(index))))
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
      const all = [...closing.heard, ...receiver.heard] as number[]
      expect([all.toSorted((a, b) => a - b), logged]).toEqual([upTo(EVENTS), []])
    }),
  )
})

it('runs an event itself that is too large for the receiver', () =>
  simulated(async (world) => {
    const logged = captureLog()
    const valueOf = (index: number) => (index === 200 ? 'x'.repeat(9_000) : index)
    const closing = await backlogged(world, valueOf)
    await world.as(3, () => createNode('cluster.json', 3, { maxMessageBytes: 4_096 }))
    const receiver = listening(world, 3, 'mail')
    await world.sleep(500)
    await closing.close()
    expect(receiver.heard).not.toEqual([])
    expect([new Set([...closing.heard, ...receiver.heard]), logged]).toEqual([new Set(upTo(EVENTS).map(valueOf)), []])
  }))
