/** Which provider gets a call while one does not answer. Node 2 is quick, and node 3 is ejected as slow. */
import { NEVER, type Observable, concat, map, take, timer } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../../src/index.ts'
import { Numbers, Work, cluster, upTo } from '../../cluster.ts'
import type { World } from '../../../../../src/testing.ts'

const CALLS = {
  requests: (node, to, ms) => rx.request(node, to, Work, ms).pipe(map(({ msg }) => msg)),
  streams: (node, to, ms) => rx.observe(node, to, Numbers, ms).pipe(take(1)),
} satisfies Record<string, (node: rx.ClusterNode, to: rx.OneOf, ms: number) => Observable<number>>

describe.each(Object.entries(CALLS))('of 50 %s a second', (_, call) => {
  /** Makes calls, and returns who has answered each within 200 ms of the last. */
  type Load = (count: number, to?: (at: number) => rx.OneOf, ms?: number) => (number | undefined)[]
  const run = (body: (load: Load, world: World) => void, slowMs = 30) =>
    cluster((on, world) => {
      for (const pid of [2, 3]) {
        const work = (ms: unknown) => timer(Number(ms) || (pid === 2 ? 2 : slowMs)).pipe(map(() => pid))
        on(pid, (node) => rx.handle(node, Work, ({ msg }) => work(msg), { offer: true }))
        on(pid, (node) => rx.serve(node, Numbers, ({ msg }) => concat(work(msg), NEVER)))
      }
      const load: Load = (count, to = () => rx.oneOf(), ms = 0) => {
        const calls = upTo(count).map((at) => on(1, (node) => call(node, to(at), ms), 20))
        world.run(200)
        return calls.map(({ values }) => values[0])
      }
      load(Math.max(60, slowMs / 2))
      expect(world.node(1).stats().flow?.providersEjected).toBe(1)
      body(load, world)
    })
  const countOf = (all: unknown[], pid: number | undefined) => all.filter((one) => one === pid).length

  it('a vanished host gets those of a quarter of a second, and keeps its keys', () =>
    run((load, world) => {
      const byKey = (at: number) => rx.oneOf({ key: `${at}` })
      const owners = load(10, byKey)
      world.inject('partition 1,3|2')
      expect(countOf(load(75), undefined)).toBeLessThanOrEqual(13)
      expect(load(10, byKey)).toEqual(owners.map((pid) => (pid === 3 ? 3 : undefined)))
    }))

  it('a provider that needs 3 s gets only probes during a hiccup of the other', { tags: 'slow' }, () =>
    run((load, world) => {
      world.pause(2)
      world.as(1, () => timer(1_000).subscribe(() => world.resume(2)))
      expect(countOf(load(50), 2)).toBeGreaterThanOrEqual(48)
    }, 3_000))

  it('the slow provider gets only probes beside a long call, and after a pause', () =>
    run((load, world) => {
      // The long call must not be a probe.
      while (load(1)[0] !== 3);
      load(1, undefined, 4_000)
      world.run(300)
      expect(countOf(upTo(10).flatMap(() => load(1)), 3)).toBeLessThanOrEqual(2)
      world.pause(2)
      load(30)
      world.resume(2)
      world.run(50)
      expect(countOf(load(40), 2)).toBeGreaterThanOrEqual(20)
    }))
})
