/**
 * Sends the lines of a room over a WebSocket.
 *
 * In the page, pipe RxJS's `webSocket(url)` through `retry({ delay: 1_000 })` and `repeat({ delay:
 * 1_000 })`, and drop repeats with the `distinct` of page.ts.
 */
import type { ClusterNode } from 'rx-cluster'
import {
  type Observable,
  fromEvent,
  interval,
  merge,
  startWith,
  switchMap,
  takeUntil,
  timer,
} from 'rxjs'
import { type WebSocket, WebSocketServer } from 'ws'
import { type Line, type RoomsOf, linesOf } from './lines.ts'

const UNREAD_BYTES_MAX = 1024 * 1024
const PING_MS = 15_000
/** A device is considered gone after this long without a pong, which is two missed pings. */
const SILENCE_MS = 40_000

function sendLines(node: ClusterNode, socket: WebSocket, lines: Observable<Line>): void {
  const silent = fromEvent(socket, 'pong').pipe(
    startWith(undefined),
    switchMap(() => timer(SILENCE_MS)),
  )
  const ended = merge(fromEvent(socket, 'close'), silent, node.closing)
  const subscription = lines.pipe(takeUntil(ended)).subscribe({
    next: (line) => {
      if (socket.bufferedAmount > UNREAD_BYTES_MAX) socket.terminate()
      else socket.send(JSON.stringify(line))
    },
    error: (error: unknown) => console.error(error),
  })
  subscription.add(interval(PING_MS).subscribe(() => socket.ping()))
  subscription.add(() => socket.terminate())
}

export function serve(node: ClusterNode, roomsOf: RoomsOf, port: number): WebSocketServer {
  const server = new WebSocketServer({ host: '127.0.0.1', port, maxPayload: 4_096 })
  server.on('connection', (socket, { url, headers }) => {
    socket.on('error', () => socket.terminate())
    // Check the origin, because any site can open a WebSocket with the user's cookies.
    const isOwnPage = headers.origin === undefined || headers.origin.endsWith(`//${headers.host}`)
    const room = new URLSearchParams(url?.split('?')[1]).get('room')
    const lines = linesOf(node, isOwnPage ? roomsOf(headers.cookie) : [], room)
    if (lines === undefined) socket.close(1008, 'forbidden')
    else sendLines(node, socket, lines)
  })
  node.closing.subscribe(() => server.close())
  return server
}
