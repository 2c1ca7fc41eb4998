import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type IncomingMessage, type ServerResponse, createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { joinCluster, listen, publishOne, retainedMap, whenPublished } from 'rx-cluster'
import { type Observable, ReplaySubject, fromEvent, interval, map, merge } from 'rxjs'
import { startWith, takeUntil } from 'rxjs'
import { Chat, Line, Prices, Probes, Visit, priceFeed, visitsOf } from './room.ts'

const page = readFileSync(new URL('page.html', import.meta.url))
const port = Number(process.env['CLUSTER_PORT'] ?? 7200)
const node = await joinCluster({ cluster: 'board', host: '127.0.0.1', port, portCount: 8 })
const visit = visitsOf(node)

// Ignore the dead letters for a killed instance, because its successor fetches those messages.
node.deadLetters.subscribe(({ reason }) => {
  if (!reason.startsWith('peer-')) console.warn(`lost: ${reason}`)
})

const histories = [retainedMap(node, Chat), retainedMap(node, Prices)]
merge(...histories).subscribe()
await Promise.all(histories.map((history) => history.whenComplete()))
priceFeed(node).subscribe()

const UNREAD_BYTES_MAX = 256 * 1024
const stopping = new ReplaySubject<void>()

/** Collects the writes of the next 100 ms, because a system call for each one is slow. */
function beginBatch(response: ServerResponse): void {
  if (response.writableLength > UNREAD_BYTES_MAX) response.destroy()
  response.cork()
  setTimeout(() => response.uncork(), 100)
}

function sendEvents(response: ServerResponse, events: Observable<unknown>): void {
  response.setHeader('connection', 'close')
  response.writeHead(200, { 'content-type': 'text/event-stream', 'x-accel-buffering': 'no' })
  response.write('retry: 300\n\n')

  const ended = merge(fromEvent(response, 'close'), stopping)
  events.pipe(takeUntil(ended)).subscribe({
    next: (event) => {
      if (!response.writableCorked) beginBatch(response)
      response.write(`data: ${JSON.stringify(event)}\n\n`)
    },
    error: (error: Error) => {
      console.error(error.message)
      response.destroy()
    },
    complete: () => {
      response.uncork()
      response.end()
    },
  })
}

const knownIds = new Set<string>()
listen(node, Chat).subscribe(({ msg }) => {
  knownIds.add(msg.id)
  const [oldest = ''] = knownIds
  if (knownIds.size > 1_000) knownIds.delete(oldest)
})
listen(node, Probes).subscribe()

async function postLines(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const bytes = Number(request.headers['content-length'] ?? Infinity)
  if (bytes > 512 * 1024) {
    response.writeHead(413).end()
    return
  }
  const lines = Line.array().parse(await json(request))
  for (const line of lines) if (!knownIds.has(line.id)) publishOne(node, Chat, line.room, line)
  publishOne(node, Probes, 'lines', null)
  const isShared = await whenPublished(node, Probes, { timeoutMs: 1_000 })
  response.writeHead(isShared ? 204 : 202).end()
}

async function answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { pathname, searchParams } = new URL(request.url ?? '/', 'http://localhost')
  if (pathname === '/events') {
    const visitor = Visit.parse(Object.fromEntries(searchParams))
    const heartbeats = interval(1_000).pipe(
      startWith(0),
      map(() => ({ instance: node.pid })),
    )
    sendEvents(response, merge(heartbeats, visit(visitor)))
  } else if (request.method === 'POST') {
    await postLines(request, response)
  } else {
    response.setHeader('content-type', 'text/html').end(page)
  }
}

const server = createServer((request, response) => {
  answer(request, response).catch((error: Error) => response.writeHead(400).end(error.message))
})
server.listen(Number(process.argv[2] ?? process.env['PORT'] ?? 8080), '127.0.0.1')

for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, async () => {
    stopping.next()
    // Give running requests time to finish before the node, which they need, is closed.
    setTimeout(() => server.closeAllConnections(), 1_500)
    await once(server.close(), 'close')
    await node.close()
    process.exit()
  })
}
