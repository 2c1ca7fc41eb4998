/** The cluster secret, from which the key pair of every pid is derived. */
import { createHash, hkdfSync, randomBytes } from 'node:crypto'
import type { KeyPair } from '../ports/keys.ts'
import { KEY_BYTES, clamp, keyPairOf } from './x25519.ts'
import type { Pid } from '../model/pid.ts'
import { remember } from '../base/remember.ts'

/** The prefix of every cluster secret, so that no other text is mistaken for one. */
const PREFIX = 'rxcs1_'
const SECRET_TEXT = /^rxcs1_([\w-]{43})$/
const CLUSTERS_MAX = 16
/**
 * The most derived key pairs to cache. It exceeds any realistic cluster size, but a limit is needed
 * because a member can claim any pid.
 */
const PAIRS_MAX = 4_096

/** The secret that a node uses, followed by any that it only accepts during a rotation. */
export type ClusterSecrets = readonly [Uint8Array, ...Uint8Array[]]

/** The description of a valid cluster secret that follows "expected" in error messages. */
export const EXPECTED_CLUSTER_SECRET =
  '"rxcs1_" followed by 43 base64url characters, as written by rx-cluster keygen --shared'

/** Creates a new secret: `rxcs1_` and 32 random bytes in base64url. */
export function generateClusterSecret(): string {
  return `${PREFIX}${randomBytes(KEY_BYTES).toString('base64url')}`
}

/** Parses a cluster secret into its 32 bytes. Returns undefined if the text is invalid. */
export function parseClusterSecret(text: string): Uint8Array | undefined {
  const [, encoded = ''] = SECRET_TEXT.exec(text) ?? []
  const bytes = Buffer.from(encoded, 'base64url')
  // Accept only the canonical encoding, because the last of the 43 characters has two unused bits.
  return encoded !== '' && bytes.toString('base64url') === encoded ? bytes : undefined
}

/** The most cluster secrets that a node may have: the old and the new one during a rotation. */
export const SECRETS_MAX = 2

/**
 * Splits a list of secrets at white space and commas. It also splits two secrets that have nothing
 * between them, which `cat` writes if the first file has no final line break.
 */
export function splitSecrets(text: string): readonly string[] {
  return text.split(/[\s,]+|(?<=rxcs1_[\w-]{43})(?=rxcs1_)/)
}

/**
 * Parses one secret, or two different ones: the secret that a node uses, and one that it only
 * accepts. Returns undefined for anything else.
 */
export function parseClusterSecrets(text: string): ClusterSecrets | undefined {
  const parts = splitSecrets(text)
  const [used, ...accepted] = [...new Set(parts)].flatMap((part) => parseClusterSecret(part) ?? [])
  const isValid = used !== undefined && accepted.length + 1 === parts.length
  return isValid && parts.length <= SECRETS_MAX ? [used, ...accepted] : undefined
}

/** Returns a fingerprint of eight hex digits, which identifies a secret and is safe to publish. */
export function fingerprintOfSecret(secret: Uint8Array): string {
  return Buffer.from(hkdfSync('sha256', secret, '', 'rx-cluster/1/fingerprint', 4)).toString('hex')
}

/** Used instead of a pid to derive the key pair that all nodes share, in addition to their own. */
export const ANY_PID = 'any'

/** Derives the key pair of a pid or, for `ANY_PID`, the pair that all nodes share. */
export interface PairOf {
  (pid: Pid | typeof ANY_PID): KeyPair
  /**
   * Removes a pid's key pair from the cache.
   * @returns the pair, if it was cached
   */
  forget(pid: Pid): KeyPair | undefined
}

/**
 * Returns a function that derives and caches the key pair of each pid. It applies HKDF-SHA256 (RFC
 * 5869) to the cluster secret, with no salt, and with `rx-cluster/1 <cluster> <pid>` as `info`.
 */
export function derivation(secret: Uint8Array, cluster: string): PairOf {
  const id = createHash('sha256').update(secret).update(cluster).digest('hex')
  const known = derivations.get(id)
  if (known !== undefined) return known
  const pairs = new Map<Pid | typeof ANY_PID, KeyPair>()
  const pairOf: PairOf = (pid) => {
    const cached = pairs.get(pid)
    if (cached !== undefined) return cached
    const info = `rx-cluster/1 ${cluster} ${pid}`
    const bytes = new Uint8Array(hkdfSync('sha256', secret, '', info, KEY_BYTES))
    const pair = keyPairOf(clamp(bytes))
    remember(pairs, pid, pair, PAIRS_MAX)
    return pair
  }
  pairOf.forget = (pid) => {
    const pair = pairs.get(pid)
    pairs.delete(pid)
    return pair
  }
  if (derivations.size >= CLUSTERS_MAX) derivations.clear()
  derivations.set(id, pairOf)
  return pairOf
}

/**
 * A process-wide cache of each cluster's derivation. Without it, 700 nodes in one process would
 * derive 490,000 key pairs.
 */
const derivations = new Map<string, PairOf>()
