import { type Server, createServer } from 'node:http'
import type { ClusterNode } from 'rx-cluster'
import { fromEvent, interval, map, merge, takeUntil } from 'rxjs'
import { type RoomsOf, linesOf } from './lines.ts'

export function serve(node: ClusterNode, roomsOf: RoomsOf, port: number): Server {
  const server = createServer((request, response) => {
    const room = new URLSearchParams(request.url?.split('?')[1]).get('room')
    const lines = linesOf(node, roomsOf(request.headers.cookie), room)
    if (lines === undefined) return void response.writeHead(403).end()
    // Without the second header, nginx buffers the events.
    response.writeHead(200, { 'content-type': 'text/event-stream', 'x-accel-buffering': 'no' })
    response.write('retry: 500\n\n')
    const comments = interval(15_000).pipe(map(() => ':\n\n'))
    merge(lines.pipe(map((line) => `data: ${JSON.stringify(line)}\n\n`)), comments)
      .pipe(takeUntil(fromEvent(response, 'close')))
      .subscribe({
        next: (text) => (response.writableLength > 2 ** 20 ? response.destroy() : response.write(text)),
        error: (error: unknown) => (console.error(error), response.destroy()),
      })
  })
  node.closing.subscribe(() => server.close().closeAllConnections())
  return server.listen(port, '127.0.0.1')
}
