import type { ServerResponse } from 'node:http'
import type { RetainedChange, RetainedMap } from 'rx-cluster'
import { fromEvent, interval, map, merge, takeUntil, tap } from 'rxjs'

export type MapEvent<T> = { isFirst: boolean; changes: readonly RetainedChange<T>[] }

/** Sends a map as server-sent events, until the tab or the node closes. */
export function sendMap<T>(response: ServerResponse, live: RetainedMap<T>): void {
  response.writeHead(200, { 'content-type': 'text/event-stream', 'x-accel-buffering': 'no' })
  const events = live.pipe(
    map(({ changes }, index): MapEvent<T> => ({ isFirst: index === 0, changes })),
    map((event) => `data: ${JSON.stringify(event)}\n\n`),
    tap({ complete: () => response.destroy() }),
  )
  merge(events, interval(15_000).pipe(map(() => ':\n\n')))
    .pipe(takeUntil(fromEvent(response, 'close')))
    .subscribe({
      next: (text) => (response.writableLength > 2 ** 24 ? response.destroy() : response.write(text)),
      error: (error: unknown) => (console.error(error), response.destroy()),
    })
}
