/** The order of what one node does, in long bursts and behind a backlog. */
// @module-tag simulation
import { type Observable, ignoreElements, merge, of } from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../src/index.ts'
import type { World } from '../../../src/testing.ts'
import { AnyOnline, type On } from './cluster.ts'
import { cluster, upTo } from './cluster.ts'
import { CALLS, Progress, provider, say } from './ordered-calls.ts'
import '../../support/refuse-warnings.ts'

describe.each(CALLS)('%s', (_, call) => {
  const warm = (on: On) => on(1, (node) => merge(call(node, -1), say(node, -1)), 1_000)

  it('follows its message in each of 1,000 pairs of one task', () =>
    cluster((on) => {
      const log = provider(on)
      warm(on)
      on(1, (node) => merge(...upTo(1_000).flatMap((n) => [say(node, n), call(node, n)])), 500)
      const late = upTo(1_000).filter((n) => log.indexOf(`publish ${n}`) > log.indexOf(`call ${n}`))
      expect([log.length, late]).toEqual([2_002, []])
    }))

  const BACKLOGS: [string, (node: rx.ClusterNode) => Observable<unknown>][] = [
    ['messages', (node) => merge(...upTo(400).map(() => say(node, 'x'.repeat(10_000))))],
    ['entries', (node) => merge(...upTo(4_000).map((n) => bigEntry(node, n)))],
  ]
  const bigEntry = (node: rx.ClusterNode, n: number) =>
    of('x'.repeat(1_000)).pipe(rx.track(node, { ...AnyOnline, name: 'big' }, `${n}`))

  describe.each(BACKLOGS)('passes 4 MB of %s, but not its listener', (_kind, backlog) => {
    function check(on: On, world: World, gapMs: number) {
      world.inject('bandwidth 200000')
      on(1, (node) => backlog(node).pipe(ignoreElements()), gapMs)
      const heard = on(1, (node) => rx.listen(node, Progress, 'job1'), 0)
      const reply = on(1, (node) => call(node, 1), 2_500)
      expect(reply.values).toHaveLength(1)
      world.inject('bandwidth 100000000')
      world.run(3_000)
      expect(heard.values).toHaveLength(1)
    }

    it.each([0, 2_000])('%i ms later', (gapMs) =>
      cluster(
        (on, world) => {
          provider(on)
          warm(on)
          check(on, world, gapMs)
        },
        { peers: 2 },
      ),
    )

    it('on a new association', () =>
      cluster(
        (on, world) => {
          provider(on)
          check(on, world, 0)
        },
        { peers: 2 },
      ))
  })
})
