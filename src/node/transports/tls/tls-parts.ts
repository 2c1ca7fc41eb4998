/** What the bindings and connections of one TLS transport share. */
import type { Endpoint, EndpointUse } from '../../../common/model/endpoint.ts'
import { parseAddress } from '../net/address.ts'
import { systemError } from '../../../common/base/system-error.ts'
import type { Authenticator } from './authenticator.ts'

/** The timeouts and intervals of a TLS transport, in milliseconds. */
export interface TlsTuning {
  /** The time allowed from the TCP connection to its first frame. */
  readonly handshakeMs: number
  /** How long a connection may receive nothing before it is closed. */
  readonly silenceMs: number
  /** How often the certificate files are read. */
  readonly reloadMs: number
}

export interface TlsParts extends TlsTuning {
  readonly authenticator: Authenticator
}

/**
 * Parses a `tls://` endpoint.
 * @throws Error with the code `EINVAL` for another scheme, or if CURVE keys are given
 */
export function parseTlsAddress(text: string, use: EndpointUse, security: unknown): Endpoint {
  if (security === undefined) return parseAddress(text, use, 'tls')
  throw systemError('EINVAL', `${text}: TLS has its own authentication and cannot use ZeroMQ keys`)
}
