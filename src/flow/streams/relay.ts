/** Lets a served stream slow down the remote streams that its handler has returned. */
import { Observable, type Subscriber } from 'rxjs'
import type { OpenValve } from './valve.ts'

const RELAYS = new WeakMap<object, () => OpenValve | undefined>()

/** Marks the subscriber of a handler's Observable. */
export function relayed<T>(
  source: Observable<T>,
  valveOf: () => OpenValve | undefined,
): Observable<T> {
  return new Observable((subscriber) => {
    RELAYS.set(subscriber, valveOf)
    source.subscribe(subscriber)
  })
}

/**
 * Returns the valve of the served stream that gets a subscriber's values, if there is one.
 *
 * Each operator of RxJS 7 links its subscriber to the next by the protected field `destination`.
 * `share` and subjects do not, which is right: one slow reader must not pause the others.
 */
export function relayValveOf(subscriber: Subscriber<never>): OpenValve | undefined {
  let link: unknown = subscriber
  while (typeof link === 'object' && link !== null) {
    const valveOf = RELAYS.get(link)
    if (valveOf !== undefined) return valveOf()
    link = (link as { readonly destination?: unknown }).destination
  }
  return undefined
}
