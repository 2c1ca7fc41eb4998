/**
 * Sends the lines of a room as a tRPC subscription.
 *
 * The client calls `client.lines.subscribe('lobby', { onData })`. To reconnect after a 502, it puts
 * this link before `httpSubscriptionLink`:
 *
 * `retryLink({ retry: ({ error }) => !error.data, retryDelayMs: () => 1_000 })`
 */
import type { Server } from 'node:http'
import { TRPCError, initTRPC } from '@trpc/server'
import { createHTTPServer } from '@trpc/server/adapters/standalone'
import type { ClusterNode } from 'rx-cluster'
import { type Observable, Subscription } from 'rxjs'
import { z } from 'zod'
import { type RoomsOf, linesOf } from './lines.ts'

type Context = { node: ClusterNode; rooms: readonly string[]; hangUp: () => void }

const UNREAD_VALUES_MAX = 1_000

/** Iterates over `source`. Disconnects a reader that is too far behind, so that it reconnects. */
function iterableOf<T>(
  source: Observable<T>,
  hangUp: () => void,
  signal?: AbortSignal,
): AsyncIterable<T> {
  const subscription = new Subscription()
  const cancel = (): void => subscription.unsubscribe()
  signal?.addEventListener('abort', cancel)

  function start(queue: ReadableStreamDefaultController<T>): void {
    if (signal?.aborted) return
    const forwarding = source.subscribe({
      next: (value) => {
        const hasRoom = (queue.desiredSize ?? 0) > 0
        if (hasRoom) queue.enqueue(value)
        else hangUp()
      },
      error: (error) => queue.error(error),
    })
    subscription.add(forwarding)
  }

  return new ReadableStream<T>({ start, cancel }, { highWaterMark: UNREAD_VALUES_MAX })
}

const trpc = initTRPC.context<Context>().create({
  sse: { ping: { enabled: true, intervalMs: 15_000 } },
})

export const router = trpc.router({
  lines: trpc.procedure.input(z.string()).subscription(({ ctx, input, signal }) => {
    const lines = linesOf(ctx.node, ctx.rooms, input)
    if (lines === undefined) throw new TRPCError({ code: 'FORBIDDEN' })
    return iterableOf(lines, ctx.hangUp, signal)
  }),
})

export function serve(node: ClusterNode, roomsOf: RoomsOf, port: number): Server {
  const server = createHTTPServer({
    router,
    createContext: ({ req, res }) => ({
      node,
      rooms: roomsOf(req.headers.cookie),
      hangUp: () => res.destroy(),
    }),
  })
  node.closing.subscribe(() => server.close().closeAllConnections())
  return server.listen(port, '127.0.0.1')
}
