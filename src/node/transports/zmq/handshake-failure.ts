/** Explains why a handshake failed, as far as the events of libzmq show it. */
import type { Event } from 'zeromq'
import {
  hasNoKeys,
  keyNotAdmitted,
  requiresKeys,
} from '../../../common/ports/connection-security.ts'
import { type SystemError, systemError } from '../../../common/base/system-error.ts'

/** An event after which a handshake will not succeed. */
export type HandshakeFailure = Extract<Event, { readonly type: `handshake:error:${string}` }>

/**
 * The kind of keys that the caller uses: none, keys listed in the config, or keys derived from a
 * cluster secret.
 */
export type KeyKind = 'none' | 'listed' | 'derived'

const HINTS: Readonly<Record<KeyKind, string>> = {
  none: 'it may be shutting down or using tls://, or it may require keys',
  listed:
    'it may be shutting down or using tls://, or it may have no keys or a different public ' +
    'key than the one configured for it',
  derived:
    'it may have a different cluster secret or cluster name, or be shutting down or using tls://',
}

/** The ZAP (ZeroMQ authentication) status code for a key that is not admitted. */
const REFUSED_STATUS = 400

/**
 * Converts a handshake failure event to an error with its likely cause.
 *
 * The event is not always specific. A listener with an unexpected key cannot read the first
 * message, and just disconnects. A listener with a different security mechanism may disconnect
 * before announcing it.
 */
export function handshakeFailure(
  endpoint: string,
  event: HandshakeFailure,
  keys: KeyKind,
): SystemError {
  const { error } = event
  if (event.type === 'handshake:error:auth') {
    if (event.error.status === REFUSED_STATUS) return keyNotAdmitted(endpoint, keys === 'derived')
    return systemError('EAGAIN', `${endpoint} could not check the public key of this node`)
  }
  const code = 'code' in error ? String(error.code) : ''
  if (code === 'ERR_ZMTP_MECHANISM_MISMATCH')
    return keys !== 'none' ? hasNoKeys(endpoint) : requiresKeys(endpoint)
  if (event.type === 'handshake:error:other' && code === 'EPIPE')
    return endedHandshake(endpoint, keys)
  // Report `ECONNREFUSED` as a timeout. This port did accept the connection, but libzmq reports a
  // timeout with a stale errno from any socket.
  const known = code === 'ECONNREFUSED' ? 'ETIMEDOUT' : code
  return systemError(known || 'EPROTO', `${endpoint} failed the handshake: ${error.message}`)
}

/** Returns the error for a listener that disconnected during the handshake. */
export function endedHandshake(endpoint: string, keys: KeyKind): SystemError {
  return systemError('EPIPE', `${endpoint} ended the handshake: ${HINTS[keys]}`)
}
