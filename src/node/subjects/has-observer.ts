/** Detects `subscribe()` calls that pass no observer. */

/**
 * Returns whether the arguments of `subscribe` contain an observer.
 *
 * RxJS's `tap(observer)` calls `observer.subscribe()` without arguments, as a lifecycle hook. A
 * Subject passed to `tap` must ignore that call, or it would gain a subscriber that never
 * unsubscribes.
 */
export function hasObserver(subscribeArguments: readonly unknown[]): boolean {
  return subscribeArguments.some((argument) => argument !== undefined && argument !== null)
}
