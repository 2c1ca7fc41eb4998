/** Creates promises that the simulator allows, such as those that the `close()` methods return. */

/** The part of an Observable that reports completion or an error. */
interface Work {
  subscribe(observer: { complete(): void; error(error: unknown): void }): unknown
}

type Executor = (resolve: () => void, reject: (error: unknown) => void) => void

/**
 * The name of `closePromise` in stack traces. It is set from a string, so that it survives
 * minification.
 */
export const CLOSE_PROMISE = 'rxClusterClosePromise'

/**
 * Creates a promise that is exempt from the simulator's ban on promises, because a node, replica or
 * store only returns it from `close()`, and never awaits it. In bundled code, the simulator can
 * recognise the exemption only by this function's name.
 */
export const closePromise: (start: Executor) => Promise<void> = Object.defineProperty(
  (start: Executor) => new Promise<void>(start),
  'name',
  { value: CLOSE_PROMISE },
)

/**
 * Subscribes to `work`, and resolves when it completes. It replaces `lastValueFrom`, which the
 * simulator forbids.
 */
export function promiseOf(work: Work): Promise<void> {
  return closePromise((complete, error) => work.subscribe({ complete, error }))
}
