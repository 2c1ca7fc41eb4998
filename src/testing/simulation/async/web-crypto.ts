/**
 * Computes Web Crypto digests and signatures synchronously, because Node.js would use another
 * thread.
 */
import type { KeyObject, webcrypto } from 'node:crypto'
import type { Replacements } from '../time/replacements.ts'
import { ioError } from './refused-io.ts'

type Algorithm =
  string | { readonly name: string; readonly hash?: Algorithm; readonly saltLength?: number }
type Data = ArrayBuffer | ArrayBufferView
type Key = webcrypto.CryptoKey

/**
 * The `crypto.subtle` methods that throw in a simulation. Key import and export stay allowed,
 * because Node.js does them in the calling thread.
 */
const REFUSED = [
  'encrypt',
  'decrypt',
  'deriveBits',
  'deriveKey',
  'generateKey',
  'wrapKey',
  'unwrapKey',
]
/** The algorithms whose signatures depend on OpenSSL's random numbers. */
const RANDOMISED = new Set(['ECDSA', 'RSA-PSS'])

const crypto = process.getBuiltinModule('node:crypto')

/**
 * Replaces `digest`, `sign` and `verify`, and refuses the other methods that would use another
 * thread.
 */
export function useWebCrypto(replacements: Replacements, fail: (error: Error) => void): void {
  const refuse = (what: string): never => {
    const error = ioError(`crypto.subtle.${what}`)
    fail(error)
    throw error
  }
  const methods: Record<string, (...args: never[]) => unknown> = {
    ...Object.fromEntries(REFUSED.map((key) => [key, () => refuse(`${key} was called`)])),
    digest: async (algorithm: Algorithm, data: Data) =>
      bufferOf(crypto.createHash(hashName(algorithm)).update(bytesOf(data)).digest()),
    async sign(algorithm: Algorithm, key: Key, data: Data) {
      const { name, hash, keyObject } = schemeOf('sign', algorithm, key)
      if (RANDOMISED.has(name)) refuse(`sign was called for ${name}, whose signatures are random,`)
      return bufferOf(
        name === 'HMAC' ? hmac(hash, keyObject, data) : crypto.sign(hash, bytesOf(data), keyObject),
      )
    },
    async verify(algorithm: Algorithm, key: Key, signature: Data, data: Data) {
      const { name, hash, keyObject } = schemeOf('verify', algorithm, key)
      if (name === 'HMAC') return hmac(hash, keyObject, data).equals(bytesOf(signature))
      const { saltLength } = algorithm as Exclude<Algorithm, string>
      const pss =
        name === 'RSA-PSS' ? { padding: crypto.constants.RSA_PKCS1_PSS_PADDING, saltLength } : {}
      const options = { key: keyObject, dsaEncoding: 'ieee-p1363', ...pss } as const
      return crypto.verify(hash, bytesOf(data), options, bytesOf(signature))
    },
  }
  const prototype = Object.getPrototypeOf(crypto.subtle) as object
  for (const [key, method] of Object.entries(methods))
    replacements.replace(prototype, key, () => method)
}

function schemeOf(
  usage: 'sign' | 'verify',
  algorithm: Algorithm,
  key: Key,
): { readonly name: string; readonly hash: string | undefined; readonly keyObject: KeyObject } {
  const { name, hash } = {
    ...(typeof algorithm === 'object' ? algorithm : {}),
    ...key.algorithm,
  } as Exclude<Algorithm, string>
  if (nameOf(algorithm).toUpperCase() !== name.toUpperCase() || !key.usages.includes(usage))
    throw new DOMException(`Unable to use this key to ${usage}`, 'InvalidAccessError')
  return { name, hash: hash && hashName(hash), keyObject: crypto.KeyObject.from(key) }
}

function hmac(hash: string | undefined, key: KeyObject, data: Data): Buffer {
  return crypto
    .createHmac(hash as string, key)
    .update(bytesOf(data))
    .digest()
}

function nameOf(algorithm: Algorithm): string {
  return typeof algorithm === 'string' ? algorithm : algorithm.name
}

function hashName(algorithm: Algorithm): string {
  return nameOf(algorithm).replace(/^SHA-/i, 'sha')
}

function bytesOf(data: Data): Uint8Array {
  if (!ArrayBuffer.isView(data)) return new Uint8Array(data)
  return new Uint8Array(data.buffer, data.byteOffset, data.byteLength)
}

function bufferOf(bytes: Uint8Array): ArrayBuffer {
  return new Uint8Array(bytes).buffer
}
