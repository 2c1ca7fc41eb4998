/** Returns the part of a config that one node needs: its address, its peers and its limits. */
import type { Config, Member, NodeConfig } from './config.ts'
import { type Peer, type Peers, frozenPeer } from '../../common/model/peer.ts'
import { defined } from '../../common/base/defined.ts'
import { describeValue } from '../../common/base/describe-value.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { Hardening } from '../../common/model/hardening.ts'
import type { LimitOptions } from '../../common/model/limits.ts'
import { PID_RANGE, isSamePeer, withoutKeysAdvice } from './check-peers.ts'
import { type Pid, isPid, textPidAdvice } from '../../common/model/pid.ts'
import { frozenMap } from '../../common/base/frozen-map.ts'
import { isLoopback, provesPids } from '../../common/model/endpoint.ts'
import { nodeKeys, publicKeyOf, secretsOf, tlsKeys } from './node-keys.ts'
import { fingerprintOfSecret } from '../../common/keys/cluster-secret.ts'
import type { Secrets } from '../../common/keys/read-secrets.ts'

const PIDS_LISTED_MAX = 20
const ENDPOINTS_LISTED_MAX = 3

/** Settings of one node: those that replace settings of the config, and its secret. */
export interface ConfigOverrides extends LimitOptions, Secrets {
  readonly insecure?: boolean | undefined
  readonly hardened?: boolean | Hardening | undefined
}

/**
 * Returns the share of node `pid` in a config.
 *
 * @param clusterConfig a config that names no members is one of any pid
 * @param overrides replace limits of the config; `undefined` counts as left out. They were checked
 *   before, and the files of secrets were read
 * @throws ClusterError `INVALID_ARGUMENT` for a pid that is none; `PID_NOT_IN_CONFIG`; those of
 *   `nodeKeys`; without keys and `insecure`, `INSECURE_BIND` where other machines could connect,
 *   and `INSECURE_CONNECT` where the node would connect to other machines
 */
export function nodeConfig(
  clusterConfig: Config,
  pid: Pid,
  overrides: ConfigOverrides = {},
): NodeConfig {
  if (!isPid(pid)) throw invalidPid(pid)
  const config = withMember(clusterConfig, pid, overrides)
  const self = config.members.get(pid)
  if (self === undefined) {
    const listed = `${config.members.size === 1 ? 'pid' : 'pids'} ${listPids(config)}`
    const message = `pid ${pid} is not in the config, which lists ${listed}`
    throw new ClusterError('PID_NOT_IN_CONFIG', message)
  }
  const { secretKey, clusterSecret, ...settings } = overrides
  const peers = peersExcept(config, self)
  const own = { ...config, ...defined(settings), pid, bind: self.bind, peers }
  if (provesPids(self.bind) && (secretKey ?? clusterSecret) !== undefined) {
    const preSharedKeyOf = tlsKeys(config, self, { secretKey, clusterSecret })
    return Object.freeze({ ...own, ...fingerprintsOf(clusterSecret), preSharedKeyOf })
  }
  const keys = nodeKeys(config, self, peers, { secretKey, clusterSecret })
  if (keys !== undefined) return Object.freeze({ ...own, ...fingerprintsOf(clusterSecret), keys })
  if (!own.insecure && !provesPids(self.bind))
    refuseExposure(self, peers, withoutKeysAdvice(config))
  return Object.freeze(own)
}

function fingerprintsOf(text: string | undefined): Pick<NodeConfig, 'secretFingerprints'> {
  if (text === undefined) return {}
  return { secretFingerprints: Object.freeze(secretsOf(text).map(fingerprintOfSecret)) }
}

/** Makes `pid` the only member of a config that names none. Its key follows from its secret. */
function withMember(config: Config, pid: Pid, { secretKey }: Secrets): Config {
  const { self, ...others } = config
  if (self === undefined) return config
  const { bind, publicKey = publicKeyOf(pid, secretKey), ...address } = self
  const member = Object.freeze({ ...frozenPeer({ ...address, pid, publicKey }), bind })
  return { ...others, members: frozenMap([[pid, member]]) }
}

/** @throws ClusterError `INSECURE_BIND`, `INSECURE_CONNECT` */
function refuseExposure({ pid, bind }: Member, peers: Peers, advice: string): void {
  if (!isLoopback(bind)) throw insecureBindError(pid, bind, advice)
  const others = [...peers.values()].filter(({ endpoint }) => !isLoopback(endpoint))
  if (others.length > 0) throw insecureConnectError(pid, others, advice)
}

function invalidPid(pid: unknown): ClusterError {
  const found = pid === undefined ? 'nothing' : describeValue(pid)
  const issue = `pid: expected ${PID_RANGE}, got ${found}${textPidAdvice(pid)}`
  return new ClusterError('INVALID_ARGUMENT', issue, { issues: [issue] })
}

function peersExcept({ members }: Config, self: Member): Peers {
  const peers: (readonly [Pid, Peer])[] = []
  for (const member of members.values()) {
    if (member !== self) peers.push([member.pid, peerOf(member)])
  }
  return frozenMap(peers)
}

/** All nodes of one config in a process share the peer objects of its members. */
const peerCache = new WeakMap<Member, Peer>()

function peerOf(member: Member): Peer {
  const cached = peerCache.get(member)
  // A config that was not decoded may be mutable.
  if (cached?.pid === member.pid && isSamePeer(cached, member)) return cached
  const peer = frozenPeer(member)
  peerCache.set(member, peer)
  return peer
}

function insecureBindError(pid: Pid, bind: string, advice: string): ClusterError {
  const message =
    `node ${pid} would bind to ${bind}, but has no keys, so any machine that can connect ` +
    `could join: ${advice}`
  return new ClusterError('INSECURE_BIND', message)
}

function insecureConnectError(pid: Pid, peers: readonly Peer[], advice: string): ClusterError {
  const listed = peers.slice(0, ENDPOINTS_LISTED_MAX).map(({ endpoint }) => endpoint)
  const rest = peers.length - listed.length
  const endpoints = `${listed.join(', ')}${rest > 0 ? ` and ${rest} more` : ''}`
  const message =
    `node ${pid} would connect to ${endpoints}, but has no keys, so any program that listens ` +
    `there could pose as the peer: ${advice}`
  return new ClusterError('INSECURE_CONNECT', message)
}

function listPids({ members }: Config): string {
  const pids = [...members.keys()]
  const listed = pids.slice(0, PIDS_LISTED_MAX).join(', ')
  return pids.length <= PIDS_LISTED_MAX
    ? listed
    : `${listed} and ${pids.length - PIDS_LISTED_MAX} more`
}
