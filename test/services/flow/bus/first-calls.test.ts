/** How long the first calls of a service wait for its providers on a bus. */
import { first, map, merge } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import type { World } from '../../../../src/testing.ts'
import { type On, Work, cluster, upTo } from '../cluster.ts'
import { withBus } from '../simulated-bus.ts'

/** Nodes 2 and 3 answer with their pid. */
function run(hasRoster: boolean, body: (on: On, world: World) => void) {
  withBus({ hasRoster })
  cluster((on, world) => {
    for (const pid of [2, 3])
      on(pid, (node) => rx.handle(node, Work, () => pid, { offer: true }), 1_000)
    body(on, world)
  })
}

it('after providers has emitted, a first burst leaves at once, and spreads', () =>
  run(true, (on, world) => {
    world.inject('delay 15ms 3>1')
    on(1, (node) => rx.providers(node, Work).pipe(first()), 500)
    const call = (node: rx.ClusterNode) =>
      rx.request(node, rx.oneOf(), Work, 0).pipe(map(({ msg }) => msg))
    const { values } = on(1, (node) => merge(...upTo(6).map(() => call(node))), 180)
    expect(values.toSorted()).toEqual([2, 2, 2, 3, 3, 3])
  }))

it.each([true, false])(
  'a timeout in that wait blames no provider, and may be retried (roster: %s)',
  (hasRoster) =>
    run(hasRoster, (on, world) => {
      world.pause(3)
      const retried = on(
        1,
        (node) => rx.request(node, rx.oneOf(), Work, 0, { timeoutMs: 150, retry: 8 }),
        0,
      )
      const call = on(1, (node) => rx.request(node, rx.oneOf(), Work, 0, { timeoutMs: 150 }), 3_000)
      expect([call.end, retried.end]).toEqual(['OVERLOADED', 'complete'])
      expect(call.error?.message).toContain(
        'the first search for the providers of request "work" did not end',
      )
    }),
)

it('a first call does not pass an earlier one with a key', () => {
  withBus({ hasRoster: true })
  cluster((on) => {
    const handled: number[] = []
    on(2, (node) => rx.handle(node, Work, ({ msg }) => handled.push(msg), { offer: true }), 1_000)
    on(1, (node) => rx.request(node, rx.oneOf({ key: 'a' }), Work, 1), 0)
    on(1, (node) => rx.request(node, rx.oneOf(), Work, 2), 1_000)
    expect(handled).toEqual([1, 2])
  })
})
