/** A read-only HTTP server on loopback, behind a token. */
import { randomBytes, timingSafeEqual } from 'node:crypto'
import { once } from 'node:events'
import { type IncomingMessage, type ServerResponse, createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Observable } from 'rxjs'
import { messageOf } from '../../common/base/thrown-text.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'

/** Handles a request with a valid token. `path` is the rest of the URL after the token. */
export type Route = (path: string, query: URLSearchParams, response: ServerResponse) => void

/** A listening server. */
export interface HttpServer {
  /** The server's URL, including the token. */
  readonly url: string
  close(): void
}

const CONNECTIONS_MAX = 64
const STALLED_MS = 60_000
/**
 * The accepted `Host` headers. Any port is allowed, for SSH tunnels. Other names would allow DNS
 * rebinding.
 */
const LOOPBACK = /^(?:127\.0\.0\.1|localhost|\[::1\])(?::\d+)?$/i
const HEADERS = {
  'content-security-policy': [
    "default-src 'none'",
    ...['script', 'style', 'img', 'connect'].map((kind) => `${kind}-src 'self'`),
    ...['base-uri', 'form-action', 'frame-ancestors'].map((name) => `${name} 'none'`),
    "require-trusted-types-for 'script'",
  ].join('; '),
  'cache-control': 'no-store',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
}

/** @param port 0 for any free port @throws ClusterError `ADDRESS_IN_USE` or `BIND_FAILED` */
export async function listen(port: number, route: Route): Promise<HttpServer> {
  const token = randomBytes(16).toString('hex')
  const server = createServer((request, response) => answer(token, route, request, response))
  server.maxConnections = CONNECTIONS_MAX
  server.timeout = STALLED_MS
  try {
    await once(server.listen(port, '127.0.0.1'), 'listening')
  } catch (cause) {
    const isTaken = (cause as NodeJS.ErrnoException).code === 'EADDRINUSE'
    const problem = isTaken ? 'it is in use' : messageOf(cause)
    const advice = 'choose a different --port, or 0 for any free port'
    const message = `cannot serve the dashboard on port ${port}: ${problem}; ${advice}`
    throw new ClusterError(isTaken ? 'ADDRESS_IN_USE' : 'BIND_FAILED', message, { cause })
  }
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/${token}/`,
    close: () => server.close().closeAllConnections(),
  }
}

/** Ends a response with one line of text. */
export function sendText(response: ServerResponse, status: number, text: string): void {
  response.writeHead(status, { 'content-type': 'text/plain; charset=utf-8' }).end(`${text}\n`)
}

/** Sends server-sent events, and drops them while the response is under backpressure. */
export function sendEvents(
  response: ServerResponse,
  events: Observable<readonly [name: string, data: unknown]>,
): void {
  response.writeHead(200, { 'content-type': 'text/event-stream', 'x-accel-buffering': 'no' })
  const subscription = events.subscribe(([name, data]) => {
    if (response.writableNeedDrain) return
    response.write(`event: ${name}\ndata: ${JSON.stringify(data)}\n\n`)
  })
  response.once('close', () => subscription.unsubscribe())
}

function answer(
  token: string,
  route: Route,
  request: IncomingMessage,
  response: ServerResponse,
): void {
  for (const [name, value] of Object.entries(HEADERS)) response.setHeader(name, value)
  const [, given = '', path, query] =
    /^\/([^/?]*)(?:\/([^?]*))?(\?.*)?/.exec(request.url ?? '') ?? []
  const [expected, actual] = [Buffer.from(token), Buffer.from(given)]
  if (!LOOPBACK.test(request.headers.host ?? '')) {
    sendText(response, 403, 'Wrong Host header: open the dashboard at 127.0.0.1 or localhost.')
  } else if (actual.length !== expected.length || !timingSafeEqual(actual, expected)) {
    const advice = 'open the address that the command printed. It changes on every run.'
    sendText(response, 403, `Wrong or missing token: ${advice}`)
  } else if (request.method !== 'GET') {
    sendText(response.setHeader('allow', 'GET'), 405, 'The dashboard is read-only.')
  } else if (path === undefined) response.writeHead(302, { location: `/${token}/` }).end()
  else route(path, new URLSearchParams(query), response)
}
