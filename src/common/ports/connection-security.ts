/**
 * Keys of bindings and connections, and why a connection between two of them is refused.
 *
 * The memory transport and the simulation compare public keys with `keyRefusal`. ZeroMQ proves
 * them, with CURVE, and learns less about the reason.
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
  /** @internal Whether both come from a cluster secret, which messages then name instead. */
  readonly isDerived?: boolean | undefined
}

/** Why a connection was refused; `error.code` as in `ConnectionHandler.closed`. */
export type KeyRefusal = Error & { readonly code: 'EACCES' | 'EPIPE' | 'EPROTO' }

/** The binding does not admit the key of the connection. */
export function keyNotAdmitted(endpoint: string, isDerived = false): KeyRefusal {
  // The handshake has come this far, so the secret is right.
  if (isDerived) return systemError('EACCES', `${endpoint} does not have this node among its peers`)
  return systemError('EACCES', `${endpoint} refused the public key of this node`)
}

/** The binding has no keys, and the connection has. */
export function hasNoKeys(endpoint: string): KeyRefusal {
  return systemError('EPROTO', `${endpoint} does not use keys, but this node does`)
}

/** The binding has keys, and the connection has none. */
export function requiresKeys(endpoint: string): KeyRefusal {
  return systemError('EPROTO', `${endpoint} requires keys, but this node has none`)
}

/** The binding has another key pair than the connection expects. */
export function hasAnotherKey(endpoint: string, isDerived = false): KeyRefusal {
  if (isDerived)
    return systemError('EPIPE', `${endpoint} has a different cluster secret or cluster name`)
  return systemError(
    'EPIPE',
    `${endpoint} has a different public key than the one configured for it`,
  )
}

/** Returns why a binding and a connection refuse each other; undefined where they do not. */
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

/** Returns whether a binding admits a key; false if that could not be found out. */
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
