/** Validates and parses a peer's `publicKey`, which is one string or a list of strings. */
import type { Peer } from '../model/peer.ts'
import { describeValue } from '../base/describe-value.ts'
import { EXPECTED_PUBLIC_KEY, KEY_CHARACTERS, parsePublicKey } from './key-text.ts'

/** The most public keys that one peer may have. A key rotation needs two. */
const KEYS_MAX = 8
const EXPECTED_KEYS = `${EXPECTED_PUBLIC_KEY}, or a list of 1 to ${KEYS_MAX} keys`

/** A validation error in `publicKey`, or in its item at `index`. */
export interface PublicKeyProblem {
  readonly index?: number | undefined
  /** The error text. It never quotes the value, which may be a secret key passed by mistake. */
  readonly problem: string
}

/**
 * Validates a peer's `publicKey`, whether it comes from a file or from the application. Returns all
 * problems.
 */
export function publicKeyProblems(publicKey: unknown): readonly PublicKeyProblem[] {
  if (typeof publicKey === 'string') return problemsOf(publicKey)
  if (!Array.isArray(publicKey) || publicKey.length === 0 || publicKey.length > KEYS_MAX) {
    return [{ problem: `expected ${EXPECTED_KEYS}, got ${describeValue(publicKey)}` }]
  }
  const items: readonly unknown[] = publicKey
  return items.flatMap((item, index) => {
    const first = items.indexOf(item)
    if (first < index)
      return [
        { index, problem: `expected distinct keys, got a duplicate of the key at index ${first}` },
      ]
    return problemsOf(item, index)
  })
}

function problemsOf(text: unknown, index?: number): readonly PublicKeyProblem[] {
  if (typeof text === 'string' && parsePublicKey(text) !== undefined) return []
  return [{ index, problem: `expected ${EXPECTED_PUBLIC_KEY}, got ${describeNoKey(text)}` }]
}

function describeNoKey(text: unknown): string {
  if (typeof text !== 'string') return describeValue(text)
  return text.length === KEY_CHARACTERS
    ? `${KEY_CHARACTERS} characters that are not a valid key`
    : `a string of length ${text.length}`
}

/**
 * Caches the parsed keys of each frozen `Peer`, because all nodes of a process share those objects.
 */
const cache = new WeakMap<Pick<Peer, 'publicKey'>, readonly Uint8Array[]>()

/** Returns a peer's public keys as a list of strings, which is empty if it has no key. */
export function publicKeyTexts({ publicKey = [] }: Pick<Peer, 'publicKey'>): readonly string[] {
  return typeof publicKey === 'string' ? [publicKey] : publicKey
}

/**
 * Parses a peer's public keys, which must already be validated. The list is empty if it has no key.
 */
export function publicKeysOf(peer: Pick<Peer, 'publicKey'>): readonly Uint8Array[] {
  const cached = cache.get(peer)
  if (cached !== undefined) return cached
  const keys = Object.freeze(publicKeyTexts(peer).flatMap((text) => parsePublicKey(text) ?? []))
  if (Object.isFrozen(peer)) cache.set(peer, keys)
  return keys
}
