/** The interface to a node's key pair and its peers' public keys. */
import type { Pid } from '../model/pid.ts'

/** An X25519 key pair, which is also a ZeroMQ CURVE key pair. Each key is 32 bytes long. */
export interface KeyPair {
  readonly publicKey: Uint8Array
  readonly secretKey: Uint8Array
}

/**
 * The keys of a node, and the cryptographic functions that use them. The functions are
 * deterministic.
 */
export interface NodeKeys {
  /** The node's own key pair. */
  readonly pair: KeyPair
  /** Whether the keys of every pid are derived from one secret, which all nodes have. */
  readonly isDerived: boolean
  /**
   * The key pair of the node's listening socket. Normally it is the node's own pair. With derived
   * keys, all nodes share one listener pair, so a caller need not know which pid listens at an
   * address.
   */
  readonly listenerPair: KeyPair
  /**
   * The keys derived from the other accepted secret, during a secret rotation. A socket has only
   * one key, so a node listens with its first secret, and dials each peer with the secret which
   * that peer uses.
   */
  readonly accepted?: readonly NodeKeys[] | undefined
  /**
   * Returns the public keys of a pid: usually one, several during a key rotation, and none if it
   * has no key.
   */
  publicKeysOf(pid: Pid): readonly Uint8Array[]
  /**
   * Returns the 32-byte X25519 shared secret of this node's key and `publicKey` (RFC 7748, section
   * 5).
   */
  sharedSecret(publicKey: Uint8Array): Uint8Array
  /** Returns the 32 bytes of HMAC-SHA256 (RFC 2104). */
  mac(key: Uint8Array, message: Uint8Array): Uint8Array
}
