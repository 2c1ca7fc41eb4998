/** The promise that a `close()` returns. */

/** An Observable, as far as its end is concerned. */
interface Work {
  subscribe(observer: { complete(): void; error(error: unknown): void }): unknown
}

type Executor = (resolve: () => void, reject: (error: unknown) => void) => void

/** The name of `closePromise` in a stack. It is a string, so that a minifier keeps it. */
export const CLOSE_PROMISE = 'rxClusterClosePromise'

/**
 * Creates a promise that a simulation allows, because the library never waits for it. In a bundle,
 * the simulation can only recognise it by this function's name.
 */
export const closePromise: (start: Executor) => Promise<void> = Object.defineProperty(
  (start: Executor) => new Promise<void>(start),
  'name',
  { value: CLOSE_PROMISE },
)

/** Subscribes now, and resolves when the work completes. A simulation refuses `lastValueFrom`. */
export function promiseOf(work: Work): Promise<void> {
  return closePromise((complete, error) => work.subscribe({ complete, error }))
}
