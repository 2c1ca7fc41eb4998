/** Five simulated nodes on a bus, with lazy sessions. */
import type { World } from '../../../../src/testing.ts'
import { type On, cluster } from '../cluster.ts'
import { withBus } from '../simulated-bus.ts'

export function onBus(body: (on: On, world: World, server: ReturnType<typeof withBus>) => void) {
  const server = withBus()
  cluster((on, world) => body(on, world, server), {
    peers: 5,
    limits: { connect: 'lazy', idleMs: 2_000 },
  })
}
