/** Finds the public keys of a config's nodes, which are listed or derived from a secret. */
import type { Config, Member } from '../../node/config/config.ts'
import type { NamedNode } from './named-nodes.ts'
import type { Secrets } from '../../common/keys/read-secrets.ts'
import { formatKey, parseKey } from '../../common/keys/key-text.ts'
import { keyPairOf } from '../../common/keys/x25519.ts'
import { listsKeys } from '../../node/config/node-keys.ts'
import { nodeConfig } from '../../node/config/node-config.ts'
import { publicKeyTexts, publicKeysOf } from '../../common/keys/peer-keys.ts'

/** Returns the public keys of a node. */
export type KeysOf = (pid: NamedNode['pid']) => readonly Uint8Array[]

/**
 * Returns a lookup of the members' public keys, or undefined if the cluster has no keys. Validates
 * the secret as a starting node would.
 */
export function memberKeys(config: Config, secrets: Secrets): KeysOf | undefined {
  if (config.self !== undefined) return ownKeys(config, config.self, secrets)
  const listed = listsKeys(config)
  if (secrets.secretKey === undefined && secrets.clusterSecret === undefined) {
    return listed ? (pid) => listedKeys(config, pid) : undefined
  }
  const [first] = config.members.keys()
  const holder = secrets.secretKey === undefined ? first : pidOf(config, secrets.secretKey)
  const settings = { ...secrets, insecure: true }
  const { keys } = nodeConfig(config, holder ?? first ?? 0, settings)
  return (pid) => (listed ? listedKeys(config, pid) : (keys?.publicKeysOf(Number(pid)) ?? []))
}

/** Returns the public keys for a config that describes only one node (`self`). */
function ownKeys(
  config: Config,
  self: Pick<Member, 'publicKey'>,
  secrets: Secrets,
): KeysOf | undefined {
  if (secrets.secretKey === undefined && secrets.clusterSecret === undefined) {
    return self.publicKey === undefined ? undefined : () => publicKeysOf(self)
  }
  const anyPid = 0
  const { keys } = nodeConfig(config, anyPid, { ...secrets, insecure: true })
  // Omit keys derived from the cluster secret: they depend on the pid, which is unknown here.
  return () => (keys === undefined || keys.isDerived ? [] : keys.publicKeysOf(anyPid))
}

/** Returns the pid to which a secret key belongs. */
function pidOf(config: Config, secretKey: string): number | undefined {
  const bytes = parseKey(secretKey)
  if (bytes === undefined) return undefined
  const publicKey = formatKey(keyPairOf(bytes).publicKey)
  const members = [...config.members.values()]
  return members.find((member) => publicKeyTexts(member).includes(publicKey))?.pid
}

function listedKeys(config: Config, pid: NamedNode['pid']): readonly Uint8Array[] {
  const member = config.members.get(Number(pid))
  return member === undefined ? [] : publicKeysOf(member)
}
