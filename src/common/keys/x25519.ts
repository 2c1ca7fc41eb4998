/** X25519 (RFC 7748) by `node:crypto`: public keys, and the secrets that two pairs share. */
import {
  type KeyObject,
  createPrivateKey,
  createPublicKey,
  diffieHellman,
  randomBytes,
} from 'node:crypto'
import type { KeyPair } from '../ports/keys.ts'

/** The length of both keys of a pair. */
export const KEY_BYTES = 32

/** What stands before the 32 bytes of a secret key in its encoding of RFC 8410. */
const PRIVATE_KEY_PREFIX = Uint8Array.from([
  0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x6e, 0x04, 0x22, 0x04, 0x20,
])

/** Creates a new pair. `isClamped` holds for its secret key, and never for its public one. */
export function generateKeyPair(): KeyPair {
  for (;;) {
    const pair = keyPairOf(clamp(randomBytes(KEY_BYTES)))
    // One public key of 16 has the form of a secret key, and could be taken for one.
    if (!isClamped(pair.publicKey)) return pair
  }
}

/** Returns the pair of a secret key. */
export function keyPairOf(secretKey: Uint8Array): KeyPair {
  const der = createPublicKey(privateKeyObject(secretKey)).export({ format: 'der', type: 'spki' })
  return hidingSecret(Uint8Array.from(der.subarray(-KEY_BYTES)), Uint8Array.from(secretKey))
}

/** Sets the bits that X25519 ignores, as RFC 7748 says. Changes and returns the bytes. */
export function clamp(secretKey: Uint8Array): Uint8Array {
  secretKey[0] = (secretKey[0] ?? 0) & 0xf8
  secretKey[31] = ((secretKey[31] ?? 0) & 0x7f) | 0x40
  return secretKey
}

/** Returns whether a key has the form that `clamp` gives to it. */
export function isClamped(key: Uint8Array): boolean {
  return Buffer.compare(key, clamp(Uint8Array.from(key))) === 0
}

/** The points of small order (RFC 7748, section 6.1), in hex: every shared secret would be zero. */
const SMALL_ORDER: ReadonlySet<string> = new Set([
  '00'.repeat(32),
  `01${'00'.repeat(31)}`,
  `ec${'ff'.repeat(30)}7f`,
  'e0eb7a7c3b41b8ae1656e3faf19fc46ada098deb9c32b1fd866205165f49b800',
  '5f9c95bca3508c24b1d0b1559c83ef5b04445cc4581c8e86d8224eddd09f1157',
])

/**
 * Returns whether bytes are a public key. A second encoding of a point would let one key pass for
 * two. Compares, and computes no secret: a member can name thousands of keys.
 */
export function isPublicKey(bytes: Uint8Array): boolean {
  if (bytes.length !== KEY_BYTES || !isCanonical(bytes)) return false
  return !SMALL_ORDER.has(Buffer.from(bytes).toString('hex'))
}

/** Returns a secret key in the form that `x25519` needs: computing it costs as much as one use. */
export function privateKeyObject(secretKey: Uint8Array): KeyObject {
  const key = Buffer.concat([PRIVATE_KEY_PREFIX, secretKey])
  return createPrivateKey({ key, format: 'der', type: 'pkcs8' })
}

/**
 * Returns the 32 bytes that the holders of both pairs share.
 *
 * @throws an error of OpenSSL where `isPublicKey` is false
 */
export function x25519(privateKey: KeyObject, publicKey: Uint8Array): Uint8Array {
  // OpenSSL 3 takes 90 µs to decode DER, and 7 µs for this.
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

/** A pair that is printed by mistake shows its public key only. */
function hidingSecret(publicKey: Uint8Array, secretKey: Uint8Array): KeyPair {
  const pair = { publicKey, secretKey }
  Object.defineProperty(pair, 'secretKey', { enumerable: false, writable: false })
  return Object.freeze(pair)
}
