/** Serves the metrics and the health of the node of `rx-cluster up` over HTTP. */
import { type IncomingMessage, type ServerResponse, createServer } from 'node:http'
import { InvalidArgumentError } from 'commander'
import type { AddressInfo } from 'node:net'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import { PORT_MAX } from '../../common/model/endpoint.ts'
import { health } from '../../observability/health.ts'
import { metricsText } from '../../observability/metrics-text.ts'
import { once } from 'node:events'

/** Where the server listens. */
export interface MetricsAddress {
  readonly host: string
  /** 0 for any free port. */
  readonly port: number
}

/** A listening server. */
export interface MetricsServer {
  /** The metrics URL, with the port that was actually bound. */
  readonly url: string
  close(): void
}

const TEXT_FORMAT = 'text/plain; version=0.0.4; charset=utf-8'
const PATHS = '/metrics, /metrics?peers, /livez and /readyz'

/** Parses the address of `--metrics`. @throws InvalidArgumentError */
export function parseMetricsAddress(text: string): MetricsAddress {
  const [, host = '', digits = ''] = /^(\[[\da-f:.]+\]|[^\s:/[\]]+):(\d{1,5})$/i.exec(text) ?? []
  const port = Number(digits)
  if (digits === '' || port > PORT_MAX) {
    throw new InvalidArgumentError('Expected a host and a port, such as 127.0.0.1:9464.')
  }
  return { host, port }
}

/**
 * Starts the server. Closes the node if the server cannot listen.
 *
 * @throws ClusterError `ADDRESS_IN_USE` or `BIND_FAILED`
 */
export async function serveMetrics(
  node: ClusterNode,
  { host, port }: MetricsAddress,
): Promise<MetricsServer> {
  const server = createServer((request, response) => answer(node, request, response))
  try {
    server.listen(port, host.replace(/^\[|\]$/g, ''))
    await once(server, 'listening')
  } catch (cause) {
    await node.close()
    throw listenError(`${host}:${port}`, cause as NodeJS.ErrnoException)
  }
  const { port: boundPort } = server.address() as AddressInfo
  return {
    url: `http://${host}:${boundPort}/metrics`,
    close: () => {
      server.close()
      server.closeAllConnections()
    },
  }
}

function answer(node: ClusterNode, request: IncomingMessage, response: ServerResponse): void {
  // Avoid `new URL`, which throws for some requests.
  const [path, query] = (request.url ?? '').split('?')
  const reply = (status: number, type: string, text: string): void => {
    response.writeHead(status, { 'content-type': type, 'cache-control': 'no-store' }).end(text)
  }
  const replyHealth = (isGood: boolean): void =>
    reply(isGood ? 200 : 503, 'application/json', `${JSON.stringify(health(node))}\n`)
  if (request.method !== 'GET' && request.method !== 'HEAD') {
    response.setHeader('allow', 'GET, HEAD')
    return reply(405, 'text/plain', 'only GET and HEAD are allowed\n')
  }
  switch (path) {
    case '/metrics':
      return reply(200, TEXT_FORMAT, metricsText(node, { peers: asksForPeers(query) }))
    case '/livez':
      return replyHealth(health(node).live)
    case '/readyz':
      return replyHealth(health(node).ready)
    default:
      return reply(404, 'text/plain', `not found; the available paths are ${PATHS}\n`)
  }
}

/**
 * Returns whether the query enables per-peer metrics. Prometheus sends `?peers=` or `?peers=true`.
 */
function asksForPeers(query: string | undefined): boolean {
  const value = new URLSearchParams(query).get('peers')
  return value !== null && value !== 'false' && value !== '0'
}

function listenError(address: string, cause: NodeJS.ErrnoException): ClusterError {
  if (cause.code === 'EADDRINUSE') {
    const advice = 'choose a different port, or 0 for any free port'
    const message = `cannot serve metrics: another process is listening at ${address}; ${advice}`
    return new ClusterError('ADDRESS_IN_USE', message, { cause })
  }
  const message = `cannot serve metrics at ${address}: ${cause.message}`
  return new ClusterError('BIND_FAILED', message, { cause })
}
