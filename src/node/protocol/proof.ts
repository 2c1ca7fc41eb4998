/**
 * Proves that a node holds the key of its pid, and checks such proofs.
 *
 * A proof is the HMAC-SHA256 of `proofMessage` under the X25519 secret that both nodes share. It
 * covers the connection's challenge and both incarnations, so it cannot be replayed on another
 * connection, to another node or after a restart.
 */
import type { Incarnation } from '../../common/model/envelope.ts'
import type { NodeKeys } from '../../common/ports/keys.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { ProvenOffer, SessionOffer } from './wire/frames.ts'
import { FrameWriter } from '../../common/codec/bytes/frame-bytes.ts'

/** Domain separation prefix, so that a MAC made for another purpose is never a valid proof. */
const PURPOSE = 'rx-cluster 2 proof'

/** The node and connection that a proof is bound to. */
export interface ProofRecipient {
  readonly cluster: string
  readonly challenge: Uint8Array
  readonly to: Pid
  readonly toIncarnation: Incarnation
}

/**
 * Adds this node's public key and MAC to a session offer. Only the holder of `recipientKey` can
 * verify it.
 */
export function prove(
  keys: NodeKeys,
  offer: SessionOffer,
  recipientKey: Uint8Array,
  recipient: ProofRecipient,
): ProvenOffer {
  const mac = keys.mac(keys.sharedSecret(recipientKey), proofMessage(offer, recipient))
  return { ...offer, publicKey: keys.pair.publicKey, mac }
}

/** Returns whether an offer has a valid MAC from one of the keys configured for its pid. */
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
 * Returns whether the sender of an offer owns the public key in it. If keys are configured for its
 * pid, the key must be one of them.
 */
export function isHolder(keys: NodeKeys, offer: ProvenOffer, recipient: ProofRecipient): boolean {
  if (keys.publicKeysOf(offer.pid).length > 0) return isProven(keys, offer, recipient)
  try {
    return hasValidMac(keys, offer, recipient)
  } catch {
    // The bytes are not a valid public key.
    return false
  }
}

/**
 * Returns whether the public key in a CHALLENGE belongs to the listener that the transport
 * authenticated. Otherwise the listener could send a third node's key, and relay our proof to that
 * node.
 *
 * @param connectionKey the key that the transport authenticated. With a cluster secret, all nodes
 *   share it, so the pid's derived key is expected instead.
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

/** Compares two byte arrays in constant time. */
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
