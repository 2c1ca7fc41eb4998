/** The key ring of a node whose keys are derived from a cluster secret. */
import type { KeyPair } from '../ports/keys.ts'
import type { KeyRing } from './key-ring.ts'
import { OwnPair } from './own-pair.ts'
import { ANY_PID, type PairOf } from './cluster-secret.ts'
import type { Pid } from '../model/pid.ts'

/**
 * Creates a key ring in which all keys are derived from the cluster secret.
 *
 * @param accepted the derivations of other secrets, while the secret is rotated
 */
export function derivedKeys(pairOf: PairOf, self: Pid, accepted: readonly PairOf[] = []): KeyRing {
  return new DerivedKeys(
    pairOf,
    self,
    accepted.map((other) => derivedKeys(other, self)),
  )
}

class DerivedKeys extends OwnPair implements KeyRing {
  readonly isDerived = true
  readonly accepted: readonly KeyRing[]
  readonly #pairOf: PairOf

  constructor(pairOf: PairOf, self: Pid, accepted: readonly KeyRing[]) {
    super(pairOf(self))
    this.accepted = accepted
    this.#pairOf = pairOf
  }

  get listenerPair(): KeyPair {
    return this.#pairOf(ANY_PID)
  }

  publicKeysOf(pid: Pid): readonly Uint8Array[] {
    return [this.#pairOf(pid).publicKey]
  }

  setPeers(): void {
    // Nothing to update: derived keys depend only on the pid.
  }

  setPeer(): void {
    // Nothing to update: derived keys depend only on the pid.
  }

  removePeer(pid: Pid): void {
    for (const keys of this.accepted) keys.removePeer(pid)
    const pair = this.#pairOf.forget(pid)
    if (pair !== undefined) this.forgetSharedSecret(pair.publicKey)
  }
}
