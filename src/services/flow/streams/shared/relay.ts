/** Applies a served stream's backpressure to the remote streams that its handler relays. */
import { Observable, type Subscriber } from 'rxjs'
import type { OpenValve } from './valve.ts'

const RELAYS = new WeakMap<object, () => OpenValve | undefined>()
const PAGE = 'docs/services/requests.md#relay-a-stream-through-a-gateway'

/**
 * The private fields that link an RxJS 7 subscription to its downstream subscriber and its parents.
 */
interface Link {
  readonly destination?: unknown
  readonly _parentage?: unknown
}

/**
 * Wraps a handler's Observable, and registers its subscriber so that `relayValveOf` can find it.
 */
export function relayed<T>(
  source: Observable<T>,
  valveOf: () => OpenValve | undefined,
): Observable<T> {
  return new Observable((subscriber) => {
    RELAYS.set(subscriber, valveOf)
    // Return the subscription: RxJS 6 wraps an RxJS 7 subscriber, and creates a separate
    // subscription.
    return source.subscribe(subscriber)
  })
}

/**
 * Returns the valve of the served stream that is downstream of a subscriber, or is a parent of its
 * subscription. Parents are known only after `subscribe` has returned.
 *
 * The search stops at `share`, as it should: one slow reader must not pause the others.
 */
export function relayValveOf(subscriber: Subscriber<never>): OpenValve | undefined {
  const links = new Set<unknown>([subscriber])
  for (const link of links) {
    if (typeof link !== 'object' || link === null) continue
    const valveOf = RELAYS.get(link)
    if (valveOf !== undefined) return valveOf()
    const { destination, _parentage: owners } = link as Link
    links.add(destination)
    for (const owner of Array.isArray(owners) ? owners : [owners]) links.add(owner)
  }
  return undefined
}

/** Returns the valves that can pause a call. Call this when the first value arrives. */
export function valvesOf(
  subscriber: Subscriber<never>,
  own: OpenValve | undefined,
): readonly OpenValve[] {
  return [own, relayValveOf(subscriber)].filter((valve) => valve !== undefined)
}

/**
 * Returns advice for a `BUFFER_FULL` error.
 * @param isRelay whether the stream has paused an upstream `observe`
 */
export function adviceForFullBuffer(isRelay: boolean): string {
  if (isRelay) {
    return (
      'the relayed stream is paused, but values kept coming from an operator such as concatMap, ' +
      `mergeMap or delay, or from another source: see ${PAGE}`
    )
  }
  return (
    'have the serve() handler return a generator, which is pulled on demand, ' +
    `or set the bufSize or overflow option; if it relays observe(), see ${PAGE}`
  )
}
