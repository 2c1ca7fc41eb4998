/** A client that holds many leases. */
import { interval, mergeMap, range, take } from 'rxjs'
import type { SimulatedGroup } from './simulated-group.ts'

export const CLIENT = 5

/** Takes some leases every millisecond. */
export const leasesOf = (group: SimulatedGroup, count: number, each: number, ttlMsOf: (at: number) => number) =>
  group.record(CLIENT, (store) =>
    interval(1).pipe(
      take(count / each),
      mergeMap((at) => range(0, each).pipe(mergeMap(() => store.lease(ttlMsOf(at))))),
    ),
  )
