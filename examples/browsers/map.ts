/**
 * A live map for map-page.ts.
 *
 * The first update of each subscriber sets all values, so connections can share one map. Keep a
 * subscription to it, and wait for `whenComplete()` before the server listens. Give each user a map
 * of the pattern that they may read.
 */
import type { ServerResponse } from 'node:http'
import type { RetainedChange, RetainedMap } from 'rx-cluster'
import { fromEvent, interval, map, merge, takeUntil, tap } from 'rxjs'

const UNREAD_BYTES_MAX = 16 * 1024 * 1024

export type MapEvent<T> = { isFirst: boolean; changes: readonly RetainedChange<T>[] }

/** Sends a map as server-sent events, until the tab or the node closes. */
export function sendMap<T>(response: ServerResponse, live: RetainedMap<T>): void {
  response.writeHead(200, { 'content-type': 'text/event-stream', 'x-accel-buffering': 'no' })
  const events = live.pipe(
    map(({ changes }, index): MapEvent<T> => ({ isFirst: index === 0, changes })),
    map((event) => `data: ${JSON.stringify(event)}\n\n`),
    tap({ complete: () => response.destroy() }),
  )
  const pings = interval(15_000).pipe(map(() => ':\n\n'))
  merge(events, pings)
    .pipe(takeUntil(fromEvent(response, 'close')))
    .subscribe({
      next: (text) => {
        if (response.writableLength > UNREAD_BYTES_MAX) response.destroy()
        else response.write(text)
      },
      error: (error: unknown) => {
        console.error(error)
        response.destroy()
      },
    })
}
