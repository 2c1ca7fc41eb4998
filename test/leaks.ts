/** Fails a simulation that ends with a byte, slot or turn counter which nothing accounts for, or with a broken feed. */
import { findFlow } from '../src/services/flow/flow.ts'
import { violationsOf } from '../src/services/flow/retained/retained-topics.ts'
import type { ClusterNode } from '../src/node/cluster-node.ts'
import type { NodeLoopback } from '../src/node/sending/node-loopback.ts'
import { servicesOf } from '../src/common/ports/node-services.ts'
import type { SimWorld } from '../src/testing/simulation/sim-world.ts'

/** Test files that share a process run the setup again. */
const CHECKED = Symbol.for('rx-cluster tests: leaks are checked')

function* idleCountersOf(node: ClusterNode): Iterable<readonly [string, number]> {
  const { channels, flow, calls } = node.stats()
  const mailboxes = [...(channels?.keys() ?? [])].map((name) => servicesOf(node)!.channel(name))
  for (const { outbox } of [node, ...mailboxes])
    yield ['bytes sent to itself', (servicesOf(node)!.loopbackOf(outbox) as NodeLoopback).idleBytes]
  // Looking for the flow would create it.
  if (flow === undefined && calls === undefined) return
  const { mesh } = findFlow(node)!
  for (const text of violationsOf(findFlow(node)!)) yield [text, 1]
  for (const part of [...mesh.features, ...mesh.associations]) yield* part.idleCounters?.() ?? []
}

/** Adds the check to every world. It lets no time pass, so it cannot change a run. */
export function checkLeaksOf({ prototype }: typeof SimWorld): void {
  if (CHECKED in prototype) return
  const conclude = Reflect.get(prototype, 'conclude') as () => void
  Object.assign(prototype, {
    [CHECKED]: true,
    conclude(this: SimWorld) {
      conclude.call(this)
      const leaks = [...this.cluster.instances].flatMap(([pid, { node }]) =>
        [...idleCountersOf(node)]
          .filter(([, count]) => count !== 0)
          .map(([name, count]) => `node ${pid}, ${name}: ${count}`),
      )
      if (leaks.length > 0)
        throw new Error(`counters of idle parts are not zero: ${leaks.join('; ')}`)
    },
  })
}
