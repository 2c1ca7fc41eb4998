import { readFileSync } from 'node:fs'
import { type IncomingMessage, type ServerResponse, createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { joinCluster, publishOne, retainedMap } from 'rx-cluster'
import { type Observable, firstValueFrom, fromEvent, merge, startWith, takeUntil } from 'rxjs'
import { Chat, Line, Prices, Visit, priceFeed, visitsOf } from './room.ts'

const page = readFileSync(new URL('page.html', import.meta.url))
const port = Number(process.env['CLUSTER_PORT'] ?? 7200)
const node = await joinCluster({ cluster: 'board', host: '127.0.0.1', port, portCount: 8 })
const visit = visitsOf(node)
// Messages to a killed instance become dead letters. Its successor fetches them, so ignore those.
node.deadLetters.subscribe(({ reason }) => reason.startsWith('peer-') || console.warn(`lost: ${reason}`))
const maps = [retainedMap(node, Chat), retainedMap(node, Prices)]
merge(...maps).subscribe()
await Promise.all(maps.map((kept) => firstValueFrom(kept.whenComplete())))
priceFeed(node).subscribe()

function sendEvents(response: ServerResponse, events: Observable<unknown>): void {
  response.writeHead(200, { 'content-type': 'text/event-stream', 'x-accel-buffering': 'no' })
  response.write('retry: 300\n\n')
  events.pipe(takeUntil(merge(fromEvent(response, 'close'), node.closing))).subscribe({
    next: (event) =>
      response.writableLength > 2 ** 18
        ? response.destroy()
        : response.write(`data: ${JSON.stringify(event)}\n\n`),
    error: (error: Error) => (console.error(error.message), response.destroy()),
    complete: () => response.end(),
  })
}

async function answer(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
  const { pathname, searchParams } = new URL(request.url ?? '/', 'http://localhost')
  if (pathname === '/events') {
    const events = visit(Visit.parse(Object.fromEntries(searchParams)))
    return sendEvents(response, events.pipe(startWith({ instance: node.pid })))
  }
  if (request.method !== 'POST') return response.setHeader('content-type', 'text/html').end(page)
  if (!(Number(request.headers['content-length']) < 4_096)) return response.writeHead(413).end()
  const line = Line.parse(await json(request))
  publishOne(node, Chat, line.room, line)
  return response.writeHead(204).end()
}

const server = createServer((request, response) => {
  answer(request, response).catch((error: Error) => response.writeHead(400).end(error.message))
}).listen(Number(process.env['PORT'] ?? 8080), '127.0.0.1')
process.once('SIGTERM', () => {
  server.close().closeAllConnections()
  void node.close().then(() => process.exit())
})
