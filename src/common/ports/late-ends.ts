/**
 * The interface for ending subscriptions that are made after a node has closed, in a way that keeps
 * `repeat` from spinning.
 */
import type { Observable, Subscriber } from 'rxjs'

/** Ends subscriptions to a closed node. Each node has one, implemented by `LateSubscriptions`. */
export interface LateEnds {
  /** Whether the streams of the node have ended. */
  isClosed: boolean
  /**
   * Runs `work`, which ends a late subscription. It runs at once, or is deferred if a
   * resubscription loop is detected.
   */
  end(work: () => void): void
  /**
   * Subscribes to a source that will end immediately, with the same protection against loops as
   * `end`.
   */
  subscribe<T>(source: Pick<Observable<T>, 'subscribe'>, subscriber: Subscriber<T>): void
  /**
   * Patches `subscribe` on streams that are about to end for good, to protect them against
   * resubscription loops. Patching only at that point keeps an open node free of the overhead.
   */
  adopt(...sources: readonly Observable<unknown>[]): void
}
