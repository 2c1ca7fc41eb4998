/** Streams by the hundred: the limit per peer, and rolling restarts. */
// @module-tag simulation
import { NEVER, map, mergeMap, range, timer } from 'rxjs'
import { expect, it } from 'vitest'
import { type ClusterNode, observe, oneOf, serve } from '../../../../src/index.ts'
import { Numbers, cluster, upTo } from '../cluster.ts'
import '../../../support/refuse-warnings.ts'

it('a stream is one of 4,096 per peer, and gives its handler headers and a signal', () =>
  cluster((on, world) => {
    const signals: AbortSignal[] = []
    const served = on(2, (node) =>
      serve(
        node,
        Numbers,
        ({ headers }, context) => (headers?.['a'] === 'b' && signals.push(context.signal), NEVER),
      ),
    )
    const all = upTo(4_097).map((one) =>
      on(1, (node) => observe(node, 2, Numbers, 0, one === 0 ? { headers: { a: 'b' } } : {}), 0),
    )
    world.run(10_000)
    expect([all[4_095]?.end, all[4_096]?.end, signals[0]?.aborted]).toEqual([
      'open',
      'OVERLOADED',
      false,
    ])
    served.subscription?.unsubscribe()
    world.run(50)
    expect([all[0]?.end, signals[0]?.aborted]).toEqual(['REMOTE_ERROR NOT_SERVED', true])
  }))

it.each([1, 2, 3, 4, 5])('oneOf runs each job once through a rolling restart, seed %i', (seed) => {
  const runs: number[] = []
  const protocol = (node: ClusterNode) => {
    if (node.pid > 2) return undefined
    const job = (id: number) => (runs.push(id), timer(Math.random() * 10).pipe(map(() => id)))
    return serve(node, Numbers, ({ msg }) => job(msg as number), {
      concurrency: 3,
      until: node.closing,
    })
  }
  cluster(
    (on, world) => {
      const done = [3, 4].map((pid) =>
        on(
          pid,
          (node) =>
            range((pid - 3) * 300, 300).pipe(
              mergeMap((id) => observe(node, oneOf(), Numbers, id), 5),
            ),
          0,
        ),
      )
      for (const pid of [1, 2, 1, 2]) {
        world.run(300)
        world.as(pid, (node) => void node.close())
        world.restart(pid)
      }
      world.run(20_000)
      expect(done.map(({ end }) => end)).toEqual(['complete', 'complete'])
      expect(runs.toSorted((a, b) => a - b)).toEqual(upTo(600))
    },
    { peers: 4, seed, protocol, conditions: { delay: { kind: 'fixed', ms: seed } } },
  )
})
