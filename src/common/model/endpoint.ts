/** Endpoints: the addresses that nodes bind and connect to. */
import { describeText } from '../base/describe-value.ts'

/** Whether an endpoint is used to listen on (`bind`) or to dial (`connect`). */
export type EndpointUse = 'bind' | 'connect'

/** An endpoint with a host. Port 0 lets the system choose. */
export interface HostEndpoint {
  readonly scheme: 'tcp' | 'tls'
  readonly host: string
  readonly port: number
}

/** A parsed endpoint. */
export type Endpoint =
  HostEndpoint | { readonly scheme: 'ipc' | 'inproc' | 'nats'; readonly name: string }

/** The built-in transports. All endpoints of a cluster belong to one. */
export type TransportKind = 'zmq' | 'tls' | 'nats'

/** Returns the transport that handles an endpoint, based on its scheme. */
export function transportOf(endpoint: string): TransportKind {
  if (endpoint.startsWith('nats://')) return 'nats'
  return endpoint.startsWith('tls://') ? 'tls' : 'zmq'
}

/** Returns whether the transport of an endpoint authenticates nodes itself, without keys. */
export function provesPids(endpoint: string): boolean {
  return transportOf(endpoint) !== 'zmq'
}

/** Explains why a string is not a usable endpoint. */
export interface EndpointError {
  readonly expected: string
  readonly got: string
}

/** The largest TCP port. */
export const PORT_MAX = 65_535
/** The description of a valid endpoint that follows "expected" in error messages. */
export const EXPECTED_ENDPOINT =
  'an endpoint such as "tcp://10.0.0.1:5000", "ipc:///tmp/node-1" or "inproc://node-1"'

/** The longest path that fits in a Unix socket address on Linux. */
const IPC_PATH_BYTES_MAX = 107
const INPROC_NAME_BYTES_MAX = 255
const SHOWN_LENGTH_MAX = 80
const ANY_HOSTS = new Set(['*', '0.0.0.0', '[::]'])

/**
 * Parses an endpoint, or returns undefined if the syntax is invalid. The port is not checked
 * against `PORT_MAX`.
 */
export function parseEndpoint(text: string): Endpoint | undefined {
  const [, scheme, name = ''] = /^(tcp|tls|ipc|inproc|nats):\/\/([^\p{Cc}]+)$/u.exec(text) ?? []
  if (scheme === 'tcp' || scheme === 'tls') return parseHost(scheme, name)
  if (scheme === 'nats' && /^[\w.-]{1,100}$/.test(name)) return { scheme, name }
  if (scheme === 'ipc' && utf8Length(name) <= IPC_PATH_BYTES_MAX) return { scheme, name }
  if (scheme === 'inproc' && utf8Length(name) <= INPROC_NAME_BYTES_MAX) return { scheme, name }
  return undefined
}

/** Parses a `tcp://` or `tls://` endpoint. Returns undefined for anything else. */
export function parseHostEndpoint(text: string): HostEndpoint | undefined {
  const parsed = parseEndpoint(text)
  return parsed !== undefined && 'host' in parsed ? parsed : undefined
}

/** Formats a parsed endpoint. */
export function formatEndpoint(endpoint: Endpoint): string {
  if ('name' in endpoint) return `${endpoint.scheme}://${endpoint.name}`
  return `${endpoint.scheme}://${endpoint.host}:${endpoint.port}`
}

/**
 * Validates an endpoint for binding or connecting. Returns the problem, or undefined if it is
 * valid.
 */
export function endpointError(text: string, use: EndpointUse): EndpointError | undefined {
  const got = describeText(text, SHOWN_LENGTH_MAX)
  const endpoint = parseEndpoint(text)
  if (endpoint === undefined) return syntaxError(text, got)
  if ('name' in endpoint) {
    if (use === 'bind' || endpoint.name !== '*') return undefined
    return { expected: `${EXPECTED_ENDPOINT} ("*" can only be used to bind)`, got }
  }
  const { host, port } = endpoint
  const portMin = use === 'bind' ? 0 : 1
  if (port < portMin || port > PORT_MAX) {
    return { expected: `a port from ${portMin} to ${PORT_MAX}`, got: `${port} in ${got}` }
  }
  if (use === 'bind' || !isAnyHost(host)) return undefined
  return { expected: 'a host that others can connect to', got: `${host} in ${got}` }
}

/**
 * Returns whether a host is a wildcard address such as `0.0.0.0`, which is only valid for binding.
 */
export function isAnyHost(host: string): boolean {
  return ANY_HOSTS.has(host)
}

/**
 * Returns whether only this machine can reach the endpoint: 127.0.0.0/8, ::1, localhost, ipc and
 * inproc.
 */
export function isLoopback(endpoint: string): boolean {
  const parsed = parseEndpoint(endpoint)
  if (parsed === undefined) return false
  if ('name' in parsed) return parsed.scheme !== 'nats'
  const host = parsed.host.toLowerCase()
  return host === 'localhost' || host === '[::1]' || /^127\.\d+\.\d+\.\d+$/.test(host)
}

/** Lowercases the host of an endpoint, so that equal endpoints compare equal as strings. */
export function normalizeEndpoint(endpoint: string): string {
  const parsed = parseEndpoint(endpoint)
  if (parsed === undefined || 'name' in parsed) return endpoint
  return formatEndpoint({ ...parsed, host: parsed.host.toLowerCase() })
}

/** Explains why an endpoint cannot be parsed, with the specific cause if one can be found. */
function syntaxError(text: string, got: string): EndpointError {
  if (text !== text.trim() && parseEndpoint(text.trim()) !== undefined) {
    return { expected: 'an endpoint without leading or trailing whitespace', got }
  }
  if (text.startsWith('nats://')) {
    const name = 'a name of up to 100 letters, digits, "-", "_" and ".", such as "nats://node-1"'
    const expected = `${name} (servers belong in nats.servers)`
    return { expected, got: text.includes('@') ? 'a URL with credentials' : got }
  }
  const [, scheme = '', name = ''] = /^(ipc|inproc):\/\/(.+)$/su.exec(text) ?? []
  const bytes = utf8Length(name)
  const [kind, bytesMax] =
    scheme === 'ipc' ? ['a path', IPC_PATH_BYTES_MAX] : ['a name', INPROC_NAME_BYTES_MAX]
  if (bytes <= bytesMax) return { expected: EXPECTED_ENDPOINT, got }
  return { expected: `${kind} of at most ${bytesMax} bytes`, got: `${bytes} bytes in ${got}` }
}

function parseHost(scheme: HostEndpoint['scheme'], text: string): Endpoint | undefined {
  const [, host, port] =
    /^(\[[\da-f:.]+(?:%[\w.-]+)?\]|[^\s:[\];/"]+):(\d{1,9}|\*)$/i.exec(text) ?? []
  if (host === undefined || port === undefined) return undefined
  const numbers = /^\d+\.\d+\.\d+\.\d+$/.test(host) ? host.split('.') : []
  if (numbers.some((number) => Number(number) > 255)) return undefined
  return { scheme, host, port: port === '*' ? 0 : Number(port) }
}

function utf8Length(text: string): number {
  return new TextEncoder().encode(text).length
}
