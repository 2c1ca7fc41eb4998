/** X25519 (RFC 7748) with `node:crypto`: key generation, and Diffie-Hellman shared secrets. */
import {
  type KeyObject,
  createPrivateKey,
  createPublicKey,
  diffieHellman,
  randomBytes,
} from 'node:crypto'
import type { KeyPair } from '../ports/keys.ts'

/** The length of a public key, and of a secret key. */
export const KEY_BYTES = 32

/** The DER prefix that precedes the 32 bytes of a secret key in PKCS #8 (RFC 8410). */
const PRIVATE_KEY_PREFIX = Uint8Array.from([
  0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x6e, 0x04, 0x22, 0x04, 0x20,
])

/**
 * Generates a key pair whose secret key is clamped and whose public key is not, so that `isClamped`
 * can tell them apart.
 */
export function generateKeyPair(): KeyPair {
  for (;;) {
    const pair = keyPairOf(clamp(randomBytes(KEY_BYTES)))
    // Retry if the public key happens to look clamped (1 in 16), because it could be mistaken for a
    // secret key.
    if (!isClamped(pair.publicKey)) return pair
  }
}

/** Computes the public key for a secret key, and returns the pair. */
export function keyPairOf(secretKey: Uint8Array): KeyPair {
  const der = createPublicKey(privateKeyObject(secretKey)).export({ format: 'der', type: 'spki' })
  return hidingSecret(Uint8Array.from(der.subarray(-KEY_BYTES)), Uint8Array.from(secretKey))
}

/**
 * Clamps a secret key in place and returns it. Clamping sets the bits that X25519 ignores to fixed
 * values (RFC 7748).
 */
export function clamp(secretKey: Uint8Array): Uint8Array {
  secretKey[0] = (secretKey[0] ?? 0) & 0xf8
  secretKey[31] = ((secretKey[31] ?? 0) & 0x7f) | 0x40
  return secretKey
}

/** Returns whether a key is already clamped. */
export function isClamped(key: Uint8Array): boolean {
  return Buffer.compare(key, clamp(Uint8Array.from(key))) === 0
}

/**
 * The points of small order (RFC 7748, section 6.1), in hex. They are invalid as public keys,
 * because every shared secret would be zero.
 */
const SMALL_ORDER: ReadonlySet<string> = new Set([
  '00'.repeat(32),
  `01${'00'.repeat(31)}`,
  `ec${'ff'.repeat(30)}7f`,
  'e0eb7a7c3b41b8ae1656e3faf19fc46ada098deb9c32b1fd866205165f49b800',
  '5f9c95bca3508c24b1d0b1559c83ef5b04445cc4581c8e86d8224eddd09f1157',
])

/**
 * Returns whether bytes are a valid public key. Non-canonical encodings are rejected, because they
 * would let one key pass as two. The check only compares bytes, because a member can list thousands
 * of keys, and computing a secret for each would be slow.
 */
export function isPublicKey(bytes: Uint8Array): boolean {
  if (bytes.length !== KEY_BYTES || !isCanonical(bytes)) return false
  return !SMALL_ORDER.has(Buffer.from(bytes).toString('hex'))
}

/**
 * Converts a secret key to the `KeyObject` that `x25519` needs. Keep the result, because the
 * conversion costs as much as a key agreement.
 */
export function privateKeyObject(secretKey: Uint8Array): KeyObject {
  const key = Buffer.concat([PRIVATE_KEY_PREFIX, secretKey])
  return createPrivateKey({ key, format: 'der', type: 'pkcs8' })
}

/**
 * Returns the 32-byte Diffie-Hellman shared secret.
 *
 * @throws an OpenSSL error if `publicKey` is a point of small order, which `isPublicKey` rejects
 */
export function x25519(privateKey: KeyObject, publicKey: Uint8Array): Uint8Array {
  // Import the key as a JWK, which takes OpenSSL 3 only 7 µs, against 90 µs for DER.
  const key = { kty: 'OKP', crv: 'X25519', x: Buffer.from(publicKey).toString('base64url') }
  const publicKeyObject = createPublicKey({ key, format: 'jwk' })
  return Uint8Array.from(diffieHellman({ privateKey, publicKey: publicKeyObject }))
}

/** Returns whether a little-endian number is below 2²⁵⁵ − 19. */
function isCanonical(bytes: Uint8Array): boolean {
  const [first = 0, last = 0] = [bytes[0], bytes[31]]
  if (last !== 0x7f) return last < 0x7f
  return first < 0xed || bytes.subarray(1, 31).some((byte) => byte !== 0xff)
}

/**
 * Creates a key pair whose `secretKey` is not enumerable, so that logging it shows only the public
 * key.
 */
function hidingSecret(publicKey: Uint8Array, secretKey: Uint8Array): KeyPair {
  const pair = { publicKey, secretKey }
  Object.defineProperty(pair, 'secretKey', { enumerable: false, writable: false })
  return Object.freeze(pair)
}
