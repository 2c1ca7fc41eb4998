import type { ClusterNode } from 'rx-cluster'
import { fromEvent, interval, merge, startWith, switchMap, takeUntil, timer } from 'rxjs'
import { WebSocketServer } from 'ws'
import { type RoomsOf, linesOf } from './lines.ts'

export function serve(node: ClusterNode, roomsOf: RoomsOf, port: number): WebSocketServer {
  const server = new WebSocketServer({ host: '127.0.0.1', port, maxPayload: 4_096 })
  server.on('connection', (socket, { url, headers }) => {
    socket.on('error', () => socket.terminate())
    // A page of any site can open a WebSocket with the user's cookies.
    const isOwnPage = headers.origin === undefined || headers.origin.endsWith(`//${headers.host}`)
    const room = new URLSearchParams(url?.split('?')[1]).get('room')
    const lines = linesOf(node, isOwnPage ? roomsOf(headers.cookie) : [], room)
    if (lines === undefined) return socket.close(1008, 'forbidden')
    const silent = fromEvent(socket, 'pong').pipe(
      startWith(0),
      switchMap(() => timer(40_000)),
    )
    const ended = merge(fromEvent(socket, 'close'), silent, node.closing)
    const subscription = lines.pipe(takeUntil(ended)).subscribe({
      next: (line) =>
        socket.bufferedAmount > 2 ** 20 ? socket.terminate() : socket.send(JSON.stringify(line)),
      error: (error: unknown) => console.error(error),
    })
    subscription.add(interval(15_000).subscribe(() => socket.ping()))
    subscription.add(() => socket.terminate())
  })
  node.closing.subscribe(() => server.close())
  return server
}
