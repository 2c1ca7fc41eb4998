/** More open streams than the default limit allows. */
import { NEVER, mergeMap, range } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { Numbers, cluster } from '../cluster.ts'
import '../../../support/refuse-warnings.ts'

it('maxStreams can be raised', () =>
  cluster(
    (on, world) => {
      on(2, (node) => rx.serve(node, Numbers, () => NEVER))
      const open = (node: rx.ClusterNode) =>
        range(4_200).pipe(mergeMap(() => rx.observe(node, 2, Numbers, 0)))
      expect(on(1, open, 500).end).toBe('open')
      expect(world.node(2).stats().flow?.streamsServed).toBe(4_200)
    },
    { limits: { maxStreams: 5_000 } },
  ))
