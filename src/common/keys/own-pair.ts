/** The cryptographic operations that use a node's own key pair: shared secrets and MACs. */
import { type KeyObject, createHmac } from 'node:crypto'
import { privateKeyObject, x25519 } from './x25519.ts'
import type { KeyPair } from '../ports/keys.ts'

/** The most shared secrets to cache, so that the keys of non-peers cannot fill the memory. */
const SHARED_SECRETS_MAX = 4_096

/** Holds a node's key pair in private fields, so that logging the node does not reveal it. */
export abstract class OwnPair {
  readonly #pair: KeyPair
  readonly #privateKey: KeyObject
  readonly #sharedSecrets = new Map<string, Uint8Array>()

  constructor(pair: KeyPair) {
    this.#pair = pair
    this.#privateKey = privateKeyObject(pair.secretKey)
  }

  get pair(): KeyPair {
    return this.#pair
  }

  sharedSecret(publicKey: Uint8Array): Uint8Array {
    const id = String.fromCharCode(...publicKey)
    const cached = this.#sharedSecrets.get(id)
    if (cached !== undefined) return cached
    const secret = x25519(this.#privateKey, publicKey)
    if (this.#sharedSecrets.size >= SHARED_SECRETS_MAX) this.#sharedSecrets.clear()
    this.#sharedSecrets.set(id, secret)
    return secret
  }

  protected forgetSharedSecret(publicKey: Uint8Array): void {
    this.#sharedSecrets.delete(String.fromCharCode(...publicKey))
  }

  mac(key: Uint8Array, message: Uint8Array): Uint8Array {
    return createHmac('sha256', key).update(message).digest()
  }
}
