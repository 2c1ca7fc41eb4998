/** A client with default options loses no work that Nest's own transports would finish. */
import { ClusterServer } from 'rx-cluster/nestjs'
import { concatMap, firstValueFrom, map, range, timeout, timer, toArray } from 'rxjs'
import { describe, expect, it } from 'vitest'
import { captureLog, clientOf, listening, simulated, upTo } from './simulated.ts'

describe.each([{}, { service: 'billing' }, { service: 'billing', timeoutMs: 2_000 }])('a client with %j', (options) => {
  it.each(['its caller times out', 'its connection is reset'])('lets a request finish if %s', (fault) =>
    simulated(async (world) => {
      let steps = 0
      const server = world.as(2, (node) => new ClusterServer({ node, service: 'billing' }))
      server.addHandler('place', async () => range(0, 3).pipe(concatMap(() => timer(400)), map(() => steps++), toArray()))
      world.as(2, () => server.listen(() => {}))
      const { client } = clientOf(world, options)
      await world.sleep(500)
      const isReset = fault.includes('reset')
      const placed = world.as(1, () => firstValueFrom(client.send('place', {}).pipe(timeout(isReset ? 9_000 : 600))).catch(({ name }) => name))
      await world.sleep(600)
      if (isReset) world.inject('reset 1-2')
      await world.sleep(5_000)
      expect([await placed, steps]).toEqual([isReset ? [0, 1, 2] : 'TimeoutError', 3])
    }))

  it('delivers each event once and in order after a pause of 20 s', () =>
    simulated(async (world) => {
      captureLog()
      const { heard } = listening(world, 2, 'paid')
      const { emit } = clientOf(world, options)
      await world.sleep(500)
      world.pause(2)
      for (const index of upTo(40)) {
        void emit('paid', index)
        await world.sleep(500)
      }
      world.resume(2)
      await world.sleep(10_000)
      expect(heard).toEqual(upTo(40))
    }))
})

it('sends its first event before its first request', () =>
  simulated(async (world) => {
    const { heard, server } = listening(world, 2, 'paid')
    server.addHandler('count', async () => heard.length)
    const { client, emit } = clientOf(world, { service: 'billing' })
    void emit('paid', 0)
    expect(await world.as(1, () => firstValueFrom(client.send('count', 0)))).toBe(1)
  }, false))
