/** Streams that stay open, at providers of which some break. */
import {
  NEVER,
  type Observable,
  concat,
  of,
  startWith,
  switchMap,
  takeUntil,
  throwError,
  timer,
} from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../../../src/index.ts'
import { Numbers, type On, cluster, upTo } from '../cluster.ts'

export const FAULTS = {
  'fails at once': () => throwError(() => new Error('down')),
  'fails after 600 ms': () => timer(600).pipe(switchMap(() => throwError(() => new Error('down')))),
  'fails after its first value': () => concat(of(1), throwError(() => new Error('down'))),
  'stays silent': () => NEVER,
}

export const atOnce = () => NEVER.pipe(startWith(1))

/** Node 1 opens streams at the nodes 2 to 4. Returns a function that tells where the next go. */
export function feeds(on: On, everyMs: number, stayMs: number, feed: (pid: number) => Observable<number>) {
  const reached: number[] = []
  for (const pid of [2, 3, 4]) on(pid, (node) => rx.serve(node, Numbers, () => (reached.push(pid), feed(pid))))
  return (users: number) => {
    for (const _ of upTo(users)) {
      on(1, (node) => rx.observe(node, rx.oneOf(), Numbers, 0).pipe(takeUntil(timer(stayMs))), everyMs)
    }
    return reached.splice(0)
  }
}

export const at = (pid: number, reached: number[]) => reached.filter((one) => one === pid).length

export function itAvoidsEachFault(everyMs: number, stayMs: number): void {
  it.each(Object.entries(FAULTS))('avoid a provider that %s, until it recovers', (_, fault) =>
    cluster(
      (on, world) => {
        let isBroken = true
        const open = feeds(on, everyMs, stayMs, (pid) => (pid === 4 && isBroken ? fault() : atOnce()))
        const users = everyMs < 500 ? 400 : 150
        expect(at(4, open(users))).toBeLessThanOrEqual(users / 10)
        isBroken = false
        open(30)
        expect(world.node(1).stats().flow?.providersEjected).toBe(0)
        expect(at(4, open(60))).toBeGreaterThanOrEqual(18)
      },
      { peers: 4 },
    ),
  )
}
