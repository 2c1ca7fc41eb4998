/** The secret of a whole cluster, from which the pair of every pid is derived. */
import { createHash, hkdfSync, randomBytes } from 'node:crypto'
import type { KeyPair } from '../ports/keys.ts'
import { KEY_BYTES, clamp, keyPairOf } from './x25519.ts'
import type { Pid } from '../model/pid.ts'
import { remember } from '../base/remember.ts'

/** Every secret begins with it, so that no other text is taken for one. */
const PREFIX = 'rxcs1_'
const SECRET_TEXT = /^rxcs1_([\w-]{43})$/
const CLUSTERS_MAX = 16
/** More than the members of a cluster. A member can name any pid. */
const PAIRS_MAX = 4_096

/** The secret in use, and those that are only accepted. */
export type ClusterSecrets = readonly [Uint8Array, ...Uint8Array[]]

/** What messages say where they expect the secret of a cluster. */
export const EXPECTED_CLUSTER_SECRET =
  '"rxcs1_" followed by 43 base64url characters, as written by rx-cluster keygen --shared'

/** Creates a new secret: `rxcs1_` and 32 random bytes in base64url. */
export function generateClusterSecret(): string {
  return `${PREFIX}${randomBytes(KEY_BYTES).toString('base64url')}`
}

/** Returns the 32 bytes of a secret; undefined where the text is none. */
export function parseClusterSecret(text: string): Uint8Array | undefined {
  const [, encoded = ''] = SECRET_TEXT.exec(text) ?? []
  const bytes = Buffer.from(encoded, 'base64url')
  // The last of the 43 characters has two bits to spare: only one spelling is accepted.
  return encoded !== '' && bytes.toString('base64url') === encoded ? bytes : undefined
}

/** A rotation needs two. */
export const SECRETS_MAX = 2

/** Splits a list of secrets at white space and commas. */
export function splitSecrets(text: string): readonly string[] {
  return text.split(/[\s,]+/)
}

/**
 * Returns the secret that a node uses, and then the one that it only accepts, if any. Undefined
 * unless the text has one secret, or two different ones.
 */
export function parseClusterSecrets(text: string): ClusterSecrets | undefined {
  const parts = splitSecrets(text)
  const [used, ...accepted] = [...new Set(parts)].flatMap((part) => parseClusterSecret(part) ?? [])
  const isValid = used !== undefined && accepted.length + 1 === parts.length
  return isValid && parts.length <= SECRETS_MAX ? [used, ...accepted] : undefined
}

/** Returns eight hexadecimal digits that tell secrets apart, and may be published. */
export function fingerprintOfSecret(secret: Uint8Array): string {
  return Buffer.from(hkdfSync('sha256', secret, '', 'rx-cluster/1/fingerprint', 4)).toString('hex')
}

/** In the place of a pid: the pair that all nodes of the cluster have besides their own. */
export const ANY_PID = 'any'

/** Derives the pair of a pid, or that of all nodes. */
export interface PairOf {
  (pid: Pid | typeof ANY_PID): KeyPair
  /** Removes the pair of a pid from the cache. @returns the pair, if it was there */
  forget(pid: Pid): KeyPair | undefined
}

/**
 * Returns a function that derives the pair of a pid from the secret of its cluster, once per pid:
 * HKDF-SHA256 (RFC 5869) without salt, `info` = `rx-cluster/1 <cluster> <pid>`.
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

/** All nodes of one cluster in a process share the pairs: 700 nodes would derive 490,000. */
const derivations = new Map<string, PairOf>()
