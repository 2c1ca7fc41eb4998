/** How a closed node ends the subscriptions that come too late, so that `repeat` cannot spin. */
import type { Observable, Subscriber } from 'rxjs'

/** Implemented by `LateSubscriptions`, of which a node has one. */
export interface LateEnds {
  /** Whether the streams of the node have ended. */
  isClosed: boolean
  /** Ends a subscription that has come too late: at once, unless it is part of a loop. */
  end(work: () => void): void
  /** Subscribes to a source that will end at once. */
  subscribe<T>(source: Pick<Observable<T>, 'subscribe'>, subscriber: Subscriber<T>): void
  /** Guards streams that are about to end for good, in place: they cost nothing until then. */
  adopt(...sources: readonly Observable<unknown>[]): void
}
