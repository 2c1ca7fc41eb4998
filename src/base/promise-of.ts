/** The promise that a `close()` returns. */

/** An Observable, as far as its end is concerned. */
interface Work {
  subscribe(observer: { complete(): void; error(error: unknown): void }): unknown
}

/**
 * Subscribes now, and resolves when the work completes. A simulation allows this promise, because
 * the library creates it and never waits for it; it refuses that of `lastValueFrom`.
 */
export function promiseOf(work: Work): Promise<void> {
  return new Promise((resolve, reject) => {
    work.subscribe({ complete: resolve, error: reject })
  })
}
