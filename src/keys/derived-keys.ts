/** The keys of a node whose cluster has one secret. */
import type { KeyPair } from '../ports/keys.ts'
import type { KeyRing } from './key-ring.ts'
import { OwnPair } from './own-pair.ts'
import { ANY_PID, type PairOf } from './cluster-secret.ts'
import type { Pid } from '../model/pid.ts'

/** Returns the keys of a node whose cluster has one secret. */
export function derivedKeys(pairOf: PairOf, self: Pid): KeyRing {
  return new DerivedKeys(pairOf, self)
}

class DerivedKeys extends OwnPair implements KeyRing {
  readonly isDerived = true
  readonly #pairOf: PairOf

  constructor(pairOf: PairOf, self: Pid) {
    super(pairOf(self))
    this.#pairOf = pairOf
  }

  get listenerPair(): KeyPair {
    return this.#pairOf(ANY_PID)
  }

  publicKeysOf(pid: Pid): readonly Uint8Array[] {
    return [this.#pairOf(pid).publicKey]
  }

  setPeers(): void {
    // The keys of a pid never change.
  }

  setPeer(): void {
    // The keys of a pid never change.
  }

  removePeer(pid: Pid): void {
    const pair = this.#pairOf.forget(pid)
    if (pair !== undefined) this.forgetSharedSecret(pair.publicKey)
  }
}
