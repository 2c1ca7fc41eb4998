/** crypto_box of NaCl, which CURVE is made of. X25519 is that of Node.js, so that floods are fast. */
import nacl from 'tweetnacl'
import { createPrivateKey, createPublicKey, diffieHellman } from 'node:crypto'

const PKCS8_PREFIX = Buffer.from('302e020100300506032b656e04220420', 'hex')
const SPKI_PREFIX = Buffer.from('302a300506032b656e032100', 'hex')
const SIGMA = Buffer.from('expand 32-byte k')

/** Returns the public key of a secret key of 32 bytes. */
export function publicKeyOf(secretKey) {
  const der = createPublicKey(privateKey(secretKey)).export({ format: 'der', type: 'spki' })
  return Buffer.from(der.subarray(-32))
}

/** Returns the key that two pairs share, for `seal` and `open`. */
export function sharedKey(publicKey, secretKey) {
  const spki = Buffer.concat([SPKI_PREFIX, publicKey])
  const secret = diffieHellman({
    privateKey: privateKey(secretKey),
    publicKey: createPublicKey({ key: spki, format: 'der', type: 'spki' }),
  })
  const key = Buffer.alloc(32)
  nacl.lowlevel.crypto_core_hsalsa20(key, Buffer.alloc(16), secret, SIGMA)
  return key
}

/** Encrypts: a tag of 16 bytes, and as many bytes as the text has. */
export function seal(text, nonce, key) {
  return Buffer.from(nacl.secretbox(text, nonce, key))
}

/** Decrypts; undefined where the tag is wrong. */
export function open(box, nonce, key) {
  const text = nacl.secretbox.open(box, nonce, key)
  return text === null ? undefined : Buffer.from(text)
}

function privateKey(secretKey) {
  const key = Buffer.concat([PKCS8_PREFIX, secretKey])
  return createPrivateKey({ key, format: 'der', type: 'pkcs8' })
}
