/** A large directory on a bus. */
import { BehaviorSubject, mergeMap, of, range } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { Online, viewOf } from '../cluster.ts'
import { onBus } from './on-bus.ts'
import '../../../support/refuse-warnings.ts'

it('loads 10,000 records in pages, and repairs lost changes without false ones', () =>
  onBus((on, world, server) => {
    const value = new BehaviorSubject(0)
    on(2, (node) =>
      range(9_998).pipe(mergeMap((key) => of(key).pipe(rx.track(node, Online, `${key}`)))),
    )
    on(2, (node) => value.pipe(rx.track(node, Online, 'changing')))
    const leaving = on(2, (node) => of(0).pipe(rx.track(node, Online, 'leaving')))
    const { values } = on(1, (node) => rx.presence(node, Online), 2_000)
    expect(viewOf(values.splice(0, 1))).toHaveLength(10_000)
    server.drops = () => true
    world.as(2, () => [value.next(1), leaving.subscription?.unsubscribe()])
    world.run(10)
    let count = 0
    server.drops = () => ++count === 20
    world.run(8_000)
    expect(values.flatMap((one) => (one.type === 'changes' ? one.changes : []))).toMatchObject([
      { type: 'update', key: 'changing', value: 1 },
      { type: 'leave', key: 'leaving' },
    ])
  }))
