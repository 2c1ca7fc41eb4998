/** The recipes for rate limits of docs/services/shared-state.md. */
// @module-tag simulation
import 'reflect-metadata'
import { Controller, Get } from '@nestjs/common'
import { APP_GUARD, NestFactory } from '@nestjs/core'
import { ThrottlerGuard, ThrottlerModule } from '@nestjs/throttler'
import { firstValueFrom } from 'rxjs'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { type IsAllowed, rateLimit } from '../../examples/services/rate-limit.ts'
import { throttlerStorage } from '../../examples/services/throttler-storage.ts'
import { type ClusterNode, synced } from '../../src/index.ts'
import { CLUSTER_NODE, ClusterModule } from '../../src/nestjs.ts'
import { simulateAsync } from '../../src/testing.ts'

it('admits exactly the limit of a burst at once, per key and window, and outlives each owner', async () => {
  const limits = new Map<number, IsAllowed>()
  const protocol = (node: ClusterNode) => void limits.set(node.pid, rateLimit(node, 10_000))
  await simulateAsync({ peers: 3, connected: true, protocol }, async (world) => {
    async function admitted(key: string, pids: number[], count = 30) {
      const hits = Array.from({ length: count }, (_, at) => world.as(pids[at % pids.length]!, (node) => limits.get(node.pid)!(key, 5)))
      return (await Promise.all(hits)).filter(Boolean).length
    }
    await world.sleep(1_000)
    const startMs = world.nowMs
    expect(await admitted('ann', [1, 2, 3], 1_000)).toBe(5)
    expect(world.nowMs - startMs).toBeLessThan(100)
    expect([await admitted('bob', [1, 2, 3]), await admitted('ann', [1, 2, 3])]).toEqual([5, 0])
    await world.sleep(10_000)
    expect(await admitted('ann', [1, 2, 3])).toBe(5)

    world.crash(3)
    await world.sleep(6_000)
    const users = ['cy', 'di', 'ed', 'flo', 'gus', 'hal']
    expect(await Promise.all(users.map((user) => admitted(user, [1, 2])))).toEqual(users.map(() => 5))
  })
})

describe.each<[string, (node: ClusterNode) => IsAllowed]>([
  ['rateLimit', (node) => rateLimit(node, 10_000)],
  [
    'throttlerStorage',
    (node) => {
      const storage = throttlerStorage(node)
      return async (key, limit) => !(await storage.increment(key, 10_000, limit, 10_000, 'default')).isBlocked
    },
  ],
])('%s', (_, open) => {
  it.each(['crash', 'pause'] as const)('answers within 300 ms after a %s of the owner, still limits, and warns', async (fault) => {
    const warn = vi.spyOn(console, 'warn').mockImplementation(() => {})
    onTestFinished(() => warn.mockRestore())
    const limits = new Map<number, IsAllowed>()
    const protocol = (node: ClusterNode) => void limits.set(node.pid, open(node))
    await simulateAsync({ peers: 3, connected: true, protocol }, async (world) => {
      await world.sleep(1_000)
      world[fault](3)
      const waitsMs: number[] = []
      // Some of these are under way when the owner is found to be away.
      const steady = Array.from({ length: 400 }, async (__, at) => {
        await world.sleep(20 * at)
        const startMs = world.nowMs
        await world.as(2, () => limits.get(2)!(`guest-${at}`, 5))
        waitsMs.push(world.nowMs - startMs)
      })
      for (let user = 0; user < 60; user++) {
        const startMs = world.nowMs
        const hits = Array.from({ length: 8 }, () => world.as(1, () => limits.get(1)!(`user-${user}`, 5)))
        expect((await Promise.all(hits)).filter(Boolean)).toHaveLength(5)
        waitsMs.push(world.nowMs - startMs)
        await world.sleep(250)
      }
      await Promise.all(steady)
      expect(Math.max(...waitsMs)).toBeCloseTo(250, -1)
      expect(warn).toHaveBeenCalledWith(expect.stringContaining('is counting locally'))
      expect(warn.mock.calls.length).toBeLessThanOrEqual(4)
    })
  })
})

@Controller()
class HelloController {
  @Get()
  hello() {
    return 'hello'
  }
}

it('three instances of a NestJS application share one limit', async () => {
  const peers = [1, 2, 3].map((pid) => ({ pid, endpoint: `inproc://throttler-${pid}` }))
  async function start(pid: number) {
    const throttler = ThrottlerModule.forRootAsync({
      inject: [CLUSTER_NODE],
      useFactory: (node: ClusterNode) => ({ throttlers: [{ ttl: 600_000, limit: 5 }], storage: throttlerStorage(node, 60_000) }),
    })
    const module = {
      // oxlint-disable-next-line typescript/no-extraneous-class
      module: class AppModule {},
      imports: [ClusterModule.forRoot({ config: { peers }, pid }), throttler],
      controllers: [HelloController],
      providers: [{ provide: APP_GUARD, useClass: ThrottlerGuard }],
    }
    const app = await NestFactory.create(module, { logger: ['error'], forceCloseConnections: true })
    onTestFinished(() => app.close())
    await app.listen(0, '127.0.0.1')
    return { node: app.get<ClusterNode>(CLUSTER_NODE), url: await app.getUrl() }
  }
  const apps = await Promise.all(peers.map(({ pid }) => start(pid)))
  for (const { node } of apps) await firstValueFrom(node.ready()).then(() => firstValueFrom(synced(node)))

  const responses = await Promise.all(Array.from({ length: 150 }, (_, at) => fetch(apps[at % 3]!.url)))
  const header = (status: number, name: string) => responses.filter((one) => one.status === status).map(({ headers }) => Number(headers.get(name)))
  expect(header(200, 'x-ratelimit-remaining').toSorted()).toEqual([0, 1, 2, 3, 4])
  expect(header(429, 'retry-after').filter((seconds) => seconds > 500 && seconds <= 600)).toHaveLength(145)
})
