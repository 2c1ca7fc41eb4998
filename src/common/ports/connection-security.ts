/**
 * The keys of bindings and connections, and the errors for a key mismatch between the two.
 *
 * The memory transport and the simulation just compare public keys, with `keyRefusal`. ZeroMQ
 * authenticates them with CURVE, which reveals less about why a connection was refused.
 */
import type { KeyPair } from './keys.ts'
import { systemError } from '../base/system-error.ts'

/** A binding's own keys, and the keys that it admits. */
export interface BindingSecurity {
  readonly keys: KeyPair
  /** Identifies the binding, by cluster and pid, when connections are authenticated. */
  readonly domain: string
  /**
   * Returns whether the holder of a public key may connect. It is called for each connection
   * attempt, so the answer may change over time; connections that were already admitted stay open.
   * If it throws, the attempt is refused.
   *
   * @param publicKey 32 bytes
   */
  admits(publicKey: Uint8Array): boolean
}

/** A connection's own keys, and the public key that the listener must authenticate with. */
export interface ConnectionSecurity {
  readonly keys: KeyPair
  readonly serverKey: Uint8Array
  /**
   * @internal Whether both keys are derived from a cluster secret. If so, error messages mention
   *   the secret instead of the keys.
   */
  readonly isDerived?: boolean | undefined
}

/** The error of a refused connection. `ConnectionHandler.closed` describes the codes. */
export type KeyRefusal = Error & { readonly code: 'EACCES' | 'EPIPE' | 'EPROTO' }

/** Returns the error for a connection whose public key the listener does not admit. */
export function keyNotAdmitted(endpoint: string, isDerived = false): KeyRefusal {
  // With derived keys, the secret must be right if the handshake got this far, so blame the peer
  // list.
  if (isDerived) return systemError('EACCES', `${endpoint} does not have this node among its peers`)
  return systemError('EACCES', `${endpoint} refused the public key of this node`)
}

/** Returns the error for a connection that uses keys, to a listener that does not. */
export function hasNoKeys(endpoint: string): KeyRefusal {
  return systemError('EPROTO', `${endpoint} does not use keys, but this node does`)
}

/** Returns the error for a connection without keys, to a listener that requires them. */
export function requiresKeys(endpoint: string): KeyRefusal {
  return systemError('EPROTO', `${endpoint} requires keys, but this node has none`)
}

/** Returns the error for a listener whose public key is not the one that the connection expects. */
export function hasAnotherKey(endpoint: string, isDerived = false): KeyRefusal {
  if (isDerived)
    return systemError('EPIPE', `${endpoint} has a different cluster secret or cluster name`)
  return systemError(
    'EPIPE',
    `${endpoint} has a different public key than the one configured for it`,
  )
}

/**
 * Returns the error if the keys of a binding and a connection do not match, and undefined if they
 * do.
 */
export function keyRefusal(
  endpoint: string,
  binding: BindingSecurity | undefined,
  connection: ConnectionSecurity | undefined,
): KeyRefusal | undefined {
  if (binding === undefined) return connection === undefined ? undefined : hasNoKeys(endpoint)
  if (connection === undefined) return requiresKeys(endpoint)
  const { keys, serverKey, isDerived } = connection
  if (!isSameKey(binding.keys.publicKey, serverKey)) return hasAnotherKey(endpoint, isDerived)
  return isAdmitted(binding, keys.publicKey) ? undefined : keyNotAdmitted(endpoint, isDerived)
}

/** Returns whether a binding admits a key. If `admits` throws, the key is refused. */
export function isAdmitted(binding: BindingSecurity, publicKey: Uint8Array): boolean {
  try {
    return binding.admits(publicKey)
  } catch {
    return false
  }
}

function isSameKey(one: Uint8Array, other: Uint8Array): boolean {
  return one.length === other.length && one.every((byte, at) => byte === other[at])
}
