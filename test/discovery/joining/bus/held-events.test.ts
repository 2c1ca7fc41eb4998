/** NestJS events for a service that stalls among the members of a bus. */
import 'reflect-metadata'
import { Logger } from '@nestjs/common'
import { expect, it, onTestFinished, vi } from 'vitest'
import { ClusterClient, ClusterServer } from '../../../../src/nestjs.ts'
import { simulateAsync } from '../../../../src/testing.ts'
import { upTo } from '../../../services/flow/cluster.ts'
import { withBus } from '../../../services/flow/simulated-bus.ts'

it('a service that stalls before its first event gets all, although its patterns return late', () => {
  const bus = withBus({ hasRoster: true })
  const logged: string[] = []
  for (const level of ['warn', 'error'] as const) {
    const spy = vi
      .spyOn(Logger.prototype, level)
      .mockImplementation((text) => void (/event/.test(text) && logged.push(text)))
    onTestFinished(() => spy.mockRestore())
  }
  return simulateAsync(
    { peers: 3, connected: true },
    async (world) => {
      const client = world.as(1, (node) => new ClusterClient({ node }))
      const heard: number[] = []
      let sent = 0
      async function emit(count: number) {
        for (const _ of upTo(count)) {
          world.as(1, () => void client.emit('sale', sent++).subscribe())
          await world.sleep(200)
        }
      }
      world.as(2, (node) => {
        const server = new ClusterServer({ node, service: 'mail' })
        server.addHandler('sale', async (value: number) => void heard.push(value), true)
        server.listen(() => {})
      })
      await world.sleep(500)
      world.pause(2)
      await emit(75)
      bus.drops = (subject) => !subject.startsWith('m.')
      world.resume(2)
      await emit(15)
      bus.drops = () => false
      await emit(30)
      expect([heard, logged]).toEqual([upTo(120), []])
    },
  )
})
