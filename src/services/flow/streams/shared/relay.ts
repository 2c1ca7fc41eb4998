/** Lets a served stream slow down the remote streams that its handler has returned. */
import { Observable, type Subscriber } from 'rxjs'
import type { OpenValve } from './valve.ts'

const RELAYS = new WeakMap<object, () => OpenValve | undefined>()
const PAGE = 'docs/how-to/relay-streams.md'

/** The fields by which RxJS 7 links a subscription to the next subscriber, and to its owners. */
interface Link {
  readonly destination?: unknown
  readonly _parentage?: unknown
}

/** Marks the subscriber of a handler's Observable. */
export function relayed<T>(
  source: Observable<T>,
  valveOf: () => OpenValve | undefined,
): Observable<T> {
  return new Observable((subscriber) => {
    RELAYS.set(subscriber, valveOf)
    // RxJS 6 wraps a subscriber of RxJS 7, and returns a subscription of its own.
    return source.subscribe(subscriber)
  })
}

/**
 * Returns the valve of the served stream that gets a subscriber's values, or owns its subscription.
 * Owners are known only after `subscribe` has returned.
 *
 * No stream owns the source of `share`, which is right: one slow reader must not pause the others.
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

/** Returns the valves that can hold a call. Ask when its first value arrives. */
export function valvesOf(
  subscriber: Subscriber<never>,
  own: OpenValve | undefined,
): readonly OpenValve[] {
  return [own, relayValveOf(subscriber)].filter((valve) => valve !== undefined)
}

/** Returns what to do about a full buffer. @param isRelay whether it has paused an `observe` */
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
