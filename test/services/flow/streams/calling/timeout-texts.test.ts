/** What the timeout of a call says about a provider that is away. */
import { NEVER } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../../../src/index.ts'
import { Numbers, cluster } from '../../cluster.ts'

it.each([
  ['pause 2', 'is silent: it is cut off, blocked or frozen'],
  ['partition 1|2', 'is silent: it is cut off, blocked or frozen'],
  ['crash 2', 'is unreachable'],
])('after "%s", the provider %s', (fault, state) =>
  cluster(
    (on, world) => {
      on(2, (node) => rx.serve(node, Numbers, () => NEVER))
      on(1, (node) => rx.synced(node))
      const call = on(1, (node) => rx.observe(node, 2, Numbers, 0, { timeoutMs: 5_000, graceMs: 60_000 }), 0)
      world.inject(fault)
      world.run(5_100)
      expect(call.end).toBe('PEER_DOWN')
      expect(call.error?.message).toContain(`peer 2 did not answer within 5000 ms and ${state}`)
    },
    { peers: 2 },
  ),
)
