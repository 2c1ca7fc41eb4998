/** The keys port: the key pair of a node, and the keys by which it knows its peers. */
import type { Pid } from '../model/pid.ts'

/** An X25519 key pair, which is also a ZeroMQ CURVE key pair. Each key is 32 bytes long. */
export interface KeyPair {
  readonly publicKey: Uint8Array
  readonly secretKey: Uint8Array
}

/** What a node with keys knows and can compute. Pure: the same arguments give the same bytes. */
export interface NodeKeys {
  /** The pair of the node. */
  readonly pair: KeyPair
  /** Whether the keys of every pid are derived from one secret, which all nodes have. */
  readonly isDerived: boolean
  /**
   * The pair of the socket that the node binds: its own, or that of all nodes where keys are
   * derived. Then a caller need not know which pid listens at an address.
   */
  readonly listenerPair: KeyPair
  /**
   * The keys from another secret, while the secret is rotated. A socket has one key, so a node
   * listens with its first secret only, and calls each peer with the secret that the peer uses.
   */
  readonly accepted?: readonly NodeKeys[] | undefined
  /** Returns the public keys of a pid, several while a key is rotated; none if it has no key. */
  publicKeysOf(pid: Pid): readonly Uint8Array[]
  /** Returns the 32 bytes that the holders of both pairs share: X25519 (RFC 7748, section 5). */
  sharedSecret(publicKey: Uint8Array): Uint8Array
  /** Returns the 32 bytes of HMAC-SHA256 (RFC 2104). */
  mac(key: Uint8Array, message: Uint8Array): Uint8Array
}
