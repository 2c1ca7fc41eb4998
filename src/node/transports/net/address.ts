/**
 * Validates and formats addresses before libzmq gets them, because it silently retries an invalid
 * one for ever.
 */
import { isIP } from 'node:net'
import { type Endpoint, type EndpointUse, endpointError } from '../../../common/model/endpoint.ts'
import {
  type HostEndpoint,
  type TransportKind,
  formatEndpoint,
  parseEndpoint,
  transportOf,
} from '../../../common/model/endpoint.ts'
import { systemError } from '../../../common/base/system-error.ts'

/**
 * Parses an endpoint that a socket can use.
 *
 * @throws Error with the code `EINVAL`
 */
export function parseAddress(
  text: string,
  use: EndpointUse,
  transport: TransportKind = 'zmq',
): Endpoint {
  const endpoint = parseEndpoint(text)
  const error = endpointError(text, use)
  if (endpoint !== undefined && error === undefined) {
    if (transportOf(text) === transport) return endpoint
    throw systemError('EINVAL', `${text}: the ${transport} transport does not support this scheme`)
  }
  throw systemError('EINVAL', `${text}: expected ${error?.expected}, got ${error?.got}`)
}

/** Returns whether an endpoint has a host name, which must be looked up. */
export function hasHostName(endpoint: Endpoint): endpoint is HostEndpoint {
  return 'host' in endpoint && isIP(withoutBrackets(endpoint.host)) === 0
}

/** Formats an endpoint for libzmq, where a port chosen by the system is `*`. */
export function formatAddress(endpoint: Endpoint): string {
  if (endpoint.scheme === 'tcp' && endpoint.port === 0) return `tcp://${endpoint.host}:*`
  return formatEndpoint(endpoint)
}

/** Returns whether a socket needs IPv6 for this endpoint. */
export function isIpv6(endpoint: Endpoint): boolean {
  return endpoint.scheme === 'tcp' && endpoint.host.startsWith('[')
}

/** Returns a host as `node:net` writes it. */
export function withoutBrackets(host: string): string {
  return host.startsWith('[') ? host.slice(1, -1) : host
}
