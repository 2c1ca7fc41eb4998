/**
 * Lets the calls of a returning peer start while other nodes of its side are still missing.
 *
 * A missing node may be frozen, or may run and write behind a link that returns late. It and this
 * node would then miss each other's writes. So each call waits for a fetch from the peer that has
 * begun after the call arrived. Once either node turns out to write, the calls wait for the missing
 * node instead.
 */
import { type Observable, Subject, concatMap, defer, finalize, takeUntil, tap } from 'rxjs'
import type { Association } from '../association/association.ts'
import type { Flow } from '../flow.ts'

/**
 * Shows the peer this node's offers of the services that are not in `contested`, and starts the
 * peer's calls to them until the result is unsubscribed.
 *
 * @param contested the services that the peer's side offers too
 * @param fetch fetches from the peer at each subscription
 * @param hasWriter returns whether this node or a missing one writes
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
    /** By call id, whether the fetch of retained values for which that call waits has ended. */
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
