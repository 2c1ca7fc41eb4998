/** A bridge cuts one link. Among heartbeats, it lets the cluster settle first. */
import * as rx from 'rxjs'
import { expect, it } from 'vitest'
import { z } from 'zod'
import { broadcast, defineTopic, listen, publish, sendTo } from '../../../../src/index.ts'
import type { Scenario } from '../../../../src/testing.ts'
import { isInRounds } from '../../../../src/testing/explore/targeting/rounds.ts'
import { tacticsOf } from '../../../../src/testing/explore/targeting/tactics.ts'
import { turnoverOf } from '../../../../src/testing/explore/targeting/turnover-tactics.ts'
import { targetedRun, seeds } from './targeted-runs.ts'

const QUARTER_MS = 500
const Beats = defineTopic({ name: 'beats', value: z.number() })

/** Returns the quarters of the period of faults in which a seed with a bridge drops envelopes. */
function quartersWithDrops(sends: rx.Observable<unknown>, fromMs: number): number[] {
  const scenario: Scenario = {
    peers: 3,
    untilMs: 4 * QUARTER_MS + 100,
    recoveryMs: 100,
    faults: false,
    envelopeFaults: ['drop'],
    conditions: { delay: { kind: 'fixed', ms: 1 } },
    protocol: (node) =>
      rx.merge(
        node.inbox,
        sends.pipe(broadcast(), sendTo(node.outbox)),
        listen(node, Beats),
        rx.interval(30).pipe(publish(node, Beats, 'beat')),
      ),
  }
  const seed = seeds(200).find((one) => {
    const { hasBridge, start } = tacticsOf(one).tactics
    return hasBridge && start === 0 && !turnoverOf(scenario, one) && !isInRounds(scenario, one)
  })
  const { trace } = targetedRun(scenario, seed!)
  const drops = trace.filter(({ type, atMs }) => type === 'fault' && atMs >= fromMs)
  const ofEnvelopes = drops.filter((event) => 'envelope' in event)
  return [...new Set(ofEnvelopes.map(({ atMs }) => 1 + Math.floor(atMs / QUARTER_MS)))]
}

it('stands in the second and fourth quarter once three heartbeats have been sent', () => {
  expect(quartersWithDrops(rx.interval(70), 3 * 70)).toEqual([2, 4])
})

it('stands throughout if only a topic has heartbeats', () => {
  const sends = rx.of(210, 650, 1_300, 1_700).pipe(rx.mergeMap((atMs) => rx.timer(atMs)))
  expect(quartersWithDrops(sends, 0)).toEqual([1, 2, 3, 4])
})
