/**
 * Proves that a node holds the key of its pid, and checks such proofs.
 *
 * A proof is the HMAC-SHA256 of `proofMessage` under the X25519 secret that both nodes share. It is
 * bound to the connection by the challenge, and to both processes by their incarnations, so that it
 * proves nothing on another connection, to another node or after a restart.
 */
import type { Incarnation } from '../../common/model/envelope.ts'
import type { NodeKeys } from '../../common/ports/keys.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { ProvenOffer, SessionOffer } from './wire/frames.ts'
import { FrameWriter } from '../../common/codec/bytes/frame-bytes.ts'

/** The first text of every proof: a MAC for another purpose is no proof. */
const PURPOSE = 'rx-cluster 2 proof'

/** The node that a proof is for, and its connection. */
export interface ProofRecipient {
  readonly cluster: string
  /** The challenge of the connection. */
  readonly challenge: Uint8Array
  readonly to: Pid
  readonly toIncarnation: Incarnation
}

/** Returns an offer with its proof for the holder of `recipientKey`. */
export function prove(
  keys: NodeKeys,
  offer: SessionOffer,
  recipientKey: Uint8Array,
  recipient: ProofRecipient,
): ProvenOffer {
  const mac = keys.mac(keys.sharedSecret(recipientKey), proofMessage(offer, recipient))
  return { ...offer, publicKey: keys.pair.publicKey, mac }
}

/** Returns whether the sender of an offer holds one of the keys that `keys` has for its pid. */
export function isProven(keys: NodeKeys, offer: ProvenOffer, recipient: ProofRecipient): boolean {
  const { pid, publicKey } = offer
  if (!keys.publicKeysOf(pid).some((key) => isEqual(key, publicKey))) return false
  return hasValidMac(keys, offer, recipient)
}

function hasValidMac(keys: NodeKeys, offer: ProvenOffer, recipient: ProofRecipient): boolean {
  const sharedSecret = keys.sharedSecret(offer.publicKey)
  return isEqual(keys.mac(sharedSecret, proofMessage(offer, recipient)), offer.mac)
}

/**
 * Returns whether the sender of an offer holds the key that it presents. A pid whose keys are known
 * must present one of them; any other may have any.
 */
export function isHolder(keys: NodeKeys, offer: ProvenOffer, recipient: ProofRecipient): boolean {
  if (keys.publicKeysOf(offer.pid).length > 0) return isProven(keys, offer, recipient)
  try {
    return hasValidMac(keys, offer, recipient)
  } catch {
    // Not every 32 bytes are a public key.
    return false
  }
}

/**
 * Returns whether a listener names the key in CHALLENGE that it has proven to the transport. With
 * the key of a third node it could repeat the proof of the caller there.
 *
 * @param connectionKey the key that the transport has checked; where keys are derived, that of all
 *   nodes, and each node names its own
 */
export function isKeyOfConnection(
  keys: NodeKeys,
  pid: Pid,
  publicKey: Uint8Array,
  connectionKey: Uint8Array,
): boolean {
  const expected = keys.isDerived ? keys.publicKeysOf(pid) : [connectionKey]
  return expected.some((key) => isEqual(key, publicKey))
}

/** Compares in a time that does not depend on the bytes. */
export function isEqual(a: Uint8Array, b: Uint8Array): boolean {
  let difference = a.length ^ b.length
  for (let index = 0; index < a.length; index++) {
    difference |= (a[index] as number) ^ (b[index] ?? 0)
  }
  return difference === 0
}

function proofMessage(
  { pid, incarnation, epoch }: SessionOffer,
  { cluster, challenge, to, toIncarnation }: ProofRecipient,
): Uint8Array {
  return new FrameWriter()
    .text(PURPOSE)
    .text(cluster)
    .bytes(challenge)
    .u32(pid)
    .id(incarnation)
    .u32(epoch)
    .u32(to)
    .id(toIncarnation)
    .finish()
}
