import type { Server } from 'node:http'
import { TRPCError, initTRPC } from '@trpc/server'
import { createHTTPServer } from '@trpc/server/adapters/standalone'
import type { ClusterNode } from 'rx-cluster'
import { type Observable, Subscription } from 'rxjs'
import { z } from 'zod'
import { type RoomsOf, linesOf } from './lines.ts'

type Context = { node: ClusterNode; rooms: readonly string[]; hangUp: () => void }

/** Hangs up on a reader that is 1,000 values behind, so that it reconnects. */
function iterableOf<T>(source: Observable<T>, hangUp: () => void, signal?: AbortSignal): AsyncIterable<T> {
  const subscription = new Subscription()
  signal?.addEventListener('abort', () => subscription.unsubscribe())
  const start = (queue: ReadableStreamDefaultController<T>): void => {
    const next = (value: T): void => ((queue.desiredSize ?? 0) > 0 ? queue.enqueue(value) : hangUp())
    if (signal?.aborted !== true)
      subscription.add(source.subscribe({ next, error: (error) => queue.error(error) }))
  }
  return new ReadableStream<T>({ start, cancel: () => subscription.unsubscribe() }, { highWaterMark: 1_000 })
}

const t = initTRPC.context<Context>().create({ sse: { ping: { enabled: true, intervalMs: 15_000 } } })
export const router = t.router({
  lines: t.procedure.input(z.string()).subscription(({ ctx, input, signal }) => {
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
      hangUp: () => void res.destroy(),
    }),
  })
  node.closing.subscribe(() => server.close().closeAllConnections())
  return server.listen(port, '127.0.0.1')
}
