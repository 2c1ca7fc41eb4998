/**
 * Starts serving a returning peer's calls while other nodes from its side of a partition are still
 * missing.
 *
 * A missing node may be stalled, or it may be running and writing behind a link that reconnects
 * late. In the second case, it and this node would miss each other's writes. So each call waits for
 * a fetch of retained values from the peer, started after the call arrived. As soon as this node or
 * the missing one turns out to be writing, the calls wait for the missing node instead.
 */
import { type Observable, Subject, concatMap, defer, finalize, takeUntil, tap } from 'rxjs'
import type { Association } from '../association/association.ts'
import type { Flow } from '../flow.ts'

/**
 * Advertises this node's services to a returning peer, except those in `contested`, and serves the
 * peer's calls to them until the result is unsubscribed.
 * @param contested the services that the peer's side of the partition also provides
 * @param fetch fetches retained values from the peer on each subscription
 * @param hasWriter returns whether this node or a missing node is writing retained values
 */
export function serveEarly(
  { directory, providers, mesh }: Flow,
  association: Association,
  contested: ReadonlySet<string>,
  fetch: Observable<never>,
  hasWriter: () => boolean,
): Observable<never> {
  const { gate } = providers
  return defer(() => {
    const stops = new Subject<void>()
    const batches = new Subject<Set<number>>()
    /**
     * The ids of the calls that have arrived since the last fetch began. They all wait for the next
     * one.
     */
    let waiting: Set<number> | undefined
    /** Maps each call id to whether the fetch that the call waits for has finished. */
    const isFetched = new Map<number, boolean>()
    gate.setEarlyRule(association, (service, id) => {
      if (contested.has(service)) return false
      if (isFetched.has(id)) return isFetched.get(id) === true
      isFetched.set(id, false)
      const batch = (waiting ??= new Set())
      if (batch.add(id).size === 1) mesh.environment.microtask(() => batches.next(batch))
      return false
    })
    const fetchFor = (batch: ReadonlySet<number>): Observable<never> => {
      waiting = undefined
      const complete = (): void => {
        if (hasWriter()) return stops.next()
        for (const id of batch) isFetched.set(id, true)
        gate.release()
      }
      return fetch.pipe(tap({ complete }))
    }
    directory.showOffers(association, contested)
    gate.release()
    return batches.pipe(
      concatMap(fetchFor),
      takeUntil(stops),
      finalize(() => gate.setEarlyRule(association, undefined)),
    )
  })
}
