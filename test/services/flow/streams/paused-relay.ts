/** A stream that one node relays to a reader that has paused. */
import { type Observable, type Subscriber, map, timer } from 'rxjs'
import { expect } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { Numbers, type On, cluster, upTo } from '../cluster.ts'

export const ROWS = 3_000

export function relay(on: On, operator: (source: Observable<number>) => Observable<number>) {
  const source = { pulled: 0 }
  function* rows() {
    while (source.pulled < ROWS) yield source.pulled++
  }
  const options = { demand: 16 }
  on(3, (node) => rx.serve(node, Numbers, rows))
  on(2, (node) =>
    rx.serve(node, Numbers, () => rx.observe(node, 3, Numbers, 0, options).pipe(operator), {
      bufSize: 100,
    }),
  )
  const valve = rx.createValve()
  const pause = valve.pause()
  const seen = on(1, (node) => rx.observe(node, 2, Numbers, 0, { ...options, valve }), 2_000)
  return { source, seen, pause }
}

export type Operator = (source: Observable<number>) => Observable<number>

export const observerOf = (subscriber: Subscriber<number>) => ({
  next: (value: number) => subscriber.next(value),
  error: (error: unknown) => subscriber.error(error),
  complete: () => subscriber.complete(),
})

export const lookUp = (value: number) => timer(0.5).pipe(map(() => value))

export function expectToSlowItsSource(operator: Operator): void {
  cluster((on, world) => {
    const { source, seen, pause } = relay(on, operator)
    expect(source.pulled).toBeLessThan(200)
    world.as(1, () => pause.unsubscribe())
    world.run(5_000)
    expect([seen.end, seen.values]).toEqual(['complete', upTo(ROWS)])
  })
}
