/** Builds a node's keys from its secret, and checks that the secret matches the config. */
import type { Config, Member } from './config.ts'
import { type Secrets, givenSources, requireOne } from '../../common/keys/read-secrets.ts'
import { clusterSecretProblem, secretKeyProblem } from '../../common/keys/secret-problems.ts'
import {
  type ClusterSecrets,
  derivation,
  parseClusterSecrets,
} from '../../common/keys/cluster-secret.ts'
import { fingerprint, formatKey, parseKey } from '../../common/keys/key-text.ts'
import { publicKeyTexts, publicKeysOf } from '../../common/keys/peer-keys.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { KeyRing } from '../../common/keys/key-ring.ts'
import type { Peers } from '../../common/model/peer.ts'
import { configuredKeys } from '../../common/keys/configured-keys.ts'
import { derivedKeys } from '../../common/keys/derived-keys.ts'
import { isClamped, keyPairOf } from '../../common/keys/x25519.ts'
import type { Pid } from '../../common/model/pid.ts'
import { type PreSharedKeyOf, preSharedKeys } from '../../common/keys/pre-shared-keys.ts'
import { transportOf } from '../../common/model/endpoint.ts'
import { refuseCertificates } from './tls-settings.ts'

/** Returns whether a config lists public keys. */
export function listsKeys({ members }: Pick<Config, 'members'>): boolean {
  return [...members.values()].some((member) => publicKeyTexts(member).length > 0)
}

/**
 * Derives a node's public key from its secret key, for a config that has no `publicKey`.
 *
 * A public key passed by mistake would work as a secret key, although everyone knows it. So the key
 * must be clamped (X25519), as the secret keys from `keygen` are. Other tools write unclamped
 * random bytes, so a node with such a key needs its `publicKey` in the config.
 *
 * @param text the secret key. If it is undefined or malformed, the result is undefined
 * @throws ClusterError `KEY_IS_PUBLIC`
 */
export function publicKeyOf(pid: Pid, text: string | undefined): string | undefined {
  const secretKey = text === undefined ? undefined : parseKey(text)
  if (secretKey === undefined) return undefined
  if (isClamped(secretKey)) return formatKey(keyPairOf(secretKey).publicKey)
  const message =
    `node ${pid} was given a secret key that may be a public key: use the key file that ` +
    "rx-cluster keygen wrote or, if another program created the keys, add the node's " +
    'publicKey to its config'
  throw new ClusterError('KEY_IS_PUBLIC', message)
}

/**
 * Returns a node's ZeroMQ keys, or undefined if it has no secret and the config lists no public
 * keys.
 *
 * @throws ClusterError `KEYS_CONFLICT`, `KEYS_MISSING`, `KEY_INVALID`, `KEY_IS_PUBLIC`,
 *   `KEY_MISMATCH`, `CLUSTER_SECRET_INVALID`
 */
export function nodeKeys(
  config: Config,
  self: Member,
  peers: Peers,
  secrets: Secrets,
): KeyRing | undefined {
  requireOne(givenSources(secrets))
  const { secretKey, clusterSecret } = secrets
  if (clusterSecret !== undefined) return fromClusterSecret(config, self, clusterSecret)
  if (secretKey !== undefined) return fromSecretKey(config, self, peers, secretKey)
  if (!listsKeys(config)) return undefined
  const advice = 'pass secretKeyFile or --key, or set RX_CLUSTER_KEY_FILE'
  const message = `the config lists public keys, but node ${self.pid} has no secret key: ${advice}`
  throw new ClusterError('KEYS_MISSING', message)
}

function fromClusterSecret(config: Config, { pid }: Member, text: string): KeyRing {
  if (listsKeys(config)) {
    const advice = 'remove every publicKey, or pass the secret key of the node instead'
    const message = `the config lists public keys, but a cluster secret was given: ${advice}`
    throw new ClusterError('KEYS_CONFLICT', message)
  }
  const [used, ...others] = secretsOf(text)
  const accepted = others.map((secret) => derivation(secret, config.cluster))
  return derivedKeys(derivation(used, config.cluster), pid, accepted)
}

/**
 * Derives the TLS pre-shared keys from the cluster secret. Called for any non-ZeroMQ node with a
 * secret, so it also rejects secrets that the transport cannot use.
 *
 * @throws ClusterError `KEYS_CONFLICT`, `CLUSTER_SECRET_INVALID`
 */
export function tlsKeys(config: Config, { pid, bind }: Member, secrets: Secrets): PreSharedKeyOf {
  requireOne(givenSources(secrets))
  const isTls = transportOf(bind) === 'tls'
  if (!isTls || secrets.clusterSecret === undefined) {
    const advice = isTls
      ? 'use a cluster secret or certificates, and unset RX_CLUSTER_KEY_FILE'
      : 'do not pass a key or secret, and unset RX_CLUSTER_KEY_FILE and RX_CLUSTER_SECRET_FILE'
    const given = secrets.clusterSecret === undefined ? 'a ZeroMQ key' : 'a cluster secret'
    const message = `node ${pid} has ${given}, which cannot be used with ${bind}: ${advice}`
    throw new ClusterError('KEYS_CONFLICT', message)
  }
  refuseCertificates({ pid, tls: config.tls }, undefined, {})
  const [used, ...others] = secretsOf(secrets.clusterSecret)
  const accepted = others.map((secret) => preSharedKeys(secret, config.cluster))
  return Object.assign(preSharedKeys(used, config.cluster), { accepted })
}

/**
 * Parses the `clusterSecret` option, which has one secret, or two during a rotation.
 *
 * @throws ClusterError `CLUSTER_SECRET_INVALID`
 */
export function secretsOf(text: string): ClusterSecrets {
  const secrets = parseClusterSecrets(text)
  if (secrets !== undefined) return secrets
  throw new ClusterError('CLUSTER_SECRET_INVALID', clusterSecretProblem('clusterSecret', text))
}

function fromSecretKey(config: Config, self: Member, peers: Peers, text: string): KeyRing {
  const secretKey = parseKey(text)
  if (secretKey === undefined) {
    throw new ClusterError('KEY_INVALID', secretKeyProblem('secretKey', text))
  }
  const { pid } = self
  if (!listsKeys(config)) {
    const advice =
      config.addressing === undefined
        ? 'add the publicKey of every peer, as rx-cluster keygen --cluster does'
        : 'use clusterSecretFile, because computed addresses work only with a cluster secret'
    const message = `node ${pid} has a secret key, but the config lists no public keys: ${advice}`
    throw new ClusterError('KEYS_MISSING', message)
  }
  const pair = keyPairOf(secretKey)
  const isOwn = publicKeyTexts(self).includes(formatKey(pair.publicKey))
  for (const member of config.members.values()) {
    if (publicKeyTexts(member).includes(text)) throw isPublicError(pid, member.pid, isOwn)
  }
  if (isOwn) return configuredKeys(pair, self, peers)
  throw mismatchError(config, self, pair.publicKey)
}

/**
 * Creates the error for a secret key that also appears as a public key in the config.
 *
 * @param isSecret whether the key is known to be the node's real secret key. Otherwise it may be a
 *   public key, since the two look alike
 */
function isPublicError(pid: number, pidOfKey: number, isSecret: boolean): ClusterError {
  const exposed =
    `the config has the secret key of node ${pid} as the publicKey of pid ${pidOfKey}: ` +
    'put the public key there, and create new keys if others have read the config'
  const message = isSecret
    ? exposed
    : `node ${pid} was given the public key of pid ${pidOfKey} as its secret key: ` +
      'pass the secret key, which rx-cluster keygen writes to a file. ' +
      `The other possibility is that ${exposed}`
  return new ClusterError('KEY_IS_PUBLIC', message)
}

function mismatchError(config: Config, self: Member, publicKey: Uint8Array): ClusterError {
  const text = formatKey(publicKey)
  const other = [...config.members.values()].find((member) => publicKeyTexts(member).includes(text))
  const listed = publicKeysOf(self).map(fingerprint).join(' and ')
  const holder = other === undefined ? 'not in the config' : `the key of pid ${other.pid}`
  const message =
    `the secret key of node ${self.pid} does not match its public key in the config: ` +
    `the secret key belongs to the public key ${fingerprint(publicKey)} (${holder}), but the ` +
    `config lists ${listed} for this node. Pass this node's secret key, or correct its publicKey`
  return new ClusterError('KEY_MISMATCH', message)
}
