import { type Server, type ServerResponse, createServer } from 'node:http'
import type { ClusterNode } from 'rx-cluster'
import { type Observable, fromEvent, interval, map, merge, takeUntil } from 'rxjs'
import { type Line, type RoomsOf, linesOf } from './lines.ts'

const UNREAD_BYTES_MAX = 1024 * 1024

function sendLines(response: ServerResponse, lines: Observable<Line>): void {
  // Set x-accel-buffering, or nginx would buffer the events.
  response.writeHead(200, { 'content-type': 'text/event-stream', 'x-accel-buffering': 'no' })
  response.write('retry: 500\n\n')
  const events = lines.pipe(map((line) => `data: ${JSON.stringify(line)}\n\n`))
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

export function serve(node: ClusterNode, roomsOf: RoomsOf, port: number): Server {
  const server = createServer((request, response) => {
    const room = new URLSearchParams(request.url?.split('?')[1]).get('room')
    const lines = linesOf(node, roomsOf(request.headers.cookie), room)
    if (lines === undefined) response.writeHead(403).end()
    else sendLines(response, lines)
  })
  node.closing.subscribe(() => server.close().closeAllConnections())
  return server.listen(port, '127.0.0.1')
}
