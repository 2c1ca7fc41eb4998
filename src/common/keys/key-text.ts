/** Parses and formats keys as 40 characters of Z85, the format that ZeroMQ uses. */
import { decodeZ85, encodeZ85 } from '../base/z85.ts'
import { KEY_BYTES, isPublicKey } from './x25519.ts'
import { createHash } from 'node:crypto'

/** The length of a key as text. */
export const KEY_CHARACTERS = 40

/** The description of a valid public key that follows "expected" in error messages. */
export const EXPECTED_PUBLIC_KEY = `a public key (${KEY_CHARACTERS} characters of Z85)`

const FINGERPRINT_GROUPS = 5

/** Parses a Z85 key into its 32 bytes. Returns undefined if the text is invalid. */
export function parseKey(text: string): Uint8Array | undefined {
  return text.length === KEY_CHARACTERS ? decodeZ85(text) : undefined
}

/** The most parsed public keys to cache, which is more than a cluster has members. */
const PARSED_KEYS_MAX = 4_096
const parsedKeys = new Map<string, Uint8Array>()

/**
 * Parses and validates a public key. Returns its 32 bytes, which must not be modified, or undefined
 * if it is invalid. Results are cached, because all nodes of a process have the same peers.
 */
export function parsePublicKey(text: string): Uint8Array | undefined {
  const known = parsedKeys.get(text)
  if (known !== undefined) return known
  const bytes = parseKey(text)
  if (bytes === undefined || !isPublicKey(bytes)) return undefined
  if (parsedKeys.size >= PARSED_KEYS_MAX) parsedKeys.clear()
  parsedKeys.set(text, bytes)
  return bytes
}

/** Returns a key as text. */
export function formatKey(key: Uint8Array): string {
  if (key.length !== KEY_BYTES) throw new RangeError(`expected a key of ${KEY_BYTES} bytes`)
  return encodeZ85(key)
}

/**
 * Returns a fingerprint for people to compare public keys by: the first 80 bits of the key's
 * SHA-256, as in `3f2a:99c1:5b77:0e12:d4a8`.
 */
export function fingerprint(publicKey: Uint8Array): string {
  const digits = createHash('sha256').update(publicKey).digest('hex')
  return (digits.match(/.{4}/g) ?? []).slice(0, FINGERPRINT_GROUPS).join(':')
}
