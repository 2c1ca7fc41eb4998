/** The operators through which a relay slows its source. */
import { identity, map, timer } from 'rxjs'
import * as rxjs from 'rxjs'
import { describe, expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { Numbers, cluster, upTo } from '../cluster.ts'
import { type Operator, ROWS, expectToSlowItsSource, lookUp } from './paused-relay.ts'
import '../../../support/refuse-warnings.ts'

describe('a relayed stream with a paused reader', () => {
  it.each<[string, Operator]>([
    ['as it is', identity],
    ['through map', map((value) => value)],
    [
      'through the other operators that the manual names',
      (source) =>
        rxjs
          .defer(() => rxjs.merge(rxjs.concat(source), rxjs.EMPTY))
          .pipe(
            rxjs.filter(() => true),
            rxjs.scan((_, value) => value, 0),
            rxjs.tap(),
            rxjs.distinctUntilChanged(),
            rxjs.bufferCount(3),
            rxjs.mergeMap((values) => values),
            rxjs.startWith(-1),
            rxjs.skip(1),
          )
          .pipe(
            rxjs.take(ROWS + 1),
            rxjs.takeUntil(rxjs.NEVER),
            rxjs.catchError(() => rxjs.EMPTY),
            rxjs.retry(1),
            rx.retryBackoff({ count: 1, baseMs: 1 }),
            rxjs.repeat(1),
            rxjs.finalize(() => undefined),
          ),
    ],
    ['within switchMap', (source) => timer(5).pipe(rxjs.switchMap(() => source))],
  ])('slows its source if it is returned %s', (_, operator) => expectToSlowItsSource(operator))

  it.each([1, 8])('slows its source through %i async steps behind a valve', (concurrency) =>
    cluster((on, world) => {
      let pulled = 0
      on(3, (node) =>
        rx.serve(node, Numbers, function* () {
          while (pulled < ROWS) yield pulled++
        }),
      )
      const gateway = (node: rx.ClusterNode) => {
        const valve = rx.createValve()
        const options = { concurrency, bufSize: 20, overflow: { pause: valve } }
        const rows = rx.observe(node, 3, Numbers, 0, { valve, demand: 16 })
        return rows.pipe(rx.boundedMergeMap(lookUp, options))
      }
      on(2, (node) => rx.serve(node, Numbers, () => gateway(node), { bufSize: 100 }))
      const valve = rx.createValve()
      const pause = valve.pause()
      const seen = on(1, (node) => rx.observe(node, 2, Numbers, 0, { demand: 16, valve }), 2_000)
      expect(pulled).toBeLessThan(200)
      world.as(1, () => pause.unsubscribe())
      world.run(5_000)
      expect([seen.end, seen.values]).toEqual(['complete', upTo(ROWS)])
    }),
  )
})
