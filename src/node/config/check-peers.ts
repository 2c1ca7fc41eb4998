/** Validates peers, and looks up a peer's endpoint in the config by its pid. */
import { type Peer, type Peers, frozenPeer } from '../../common/model/peer.ts'
import { PID_MAX, type Pid, isPid, textPidAdvice } from '../../common/model/pid.ts'
import {
  type EndpointError,
  endpointError,
  isAnyHost,
  isLoopback,
  normalizeEndpoint,
  parseHostEndpoint,
  provesPids,
} from '../../common/model/endpoint.ts'
import { publicKeyProblems, publicKeyTexts } from '../../common/keys/peer-keys.ts'
import { formatKey } from '../../common/keys/key-text.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { NodeConfig } from './config.ts'
import { frozenMap } from '../../common/base/frozen-map.ts'
import { memberFor } from './computed-form.ts'
import { describeValue, formatPath } from '../../common/base/describe-value.ts'
import { unknownKeys } from '../../common/base/unknown-keys.ts'
import { mixedSchemes } from './scheme-problems.ts'

/**
 * Returns the advice to add to an error about missing keys. That error occurs if a node without
 * keys would accept or open remote connections.
 */
export function withoutKeysAdvice({ addressing }: Pick<NodeConfig, 'addressing'>): string {
  // Suggest a shared secret if addresses are computed, because such a config cannot list a key per
  // node.
  const keys = addressing
    ? 'give all nodes one secret (rx-cluster keygen --shared)'
    : 'create keys for every node (rx-cluster keygen)'
  return `${keys}, use 127.0.0.1 or ipc://, or set "insecure": true if every machine on that network is trusted`
}

/** The settings of the local node that its peers are validated against. */
export type PeerRules = Pick<
  NodeConfig,
  'pid' | 'bind' | 'members' | 'insecure' | 'hardened' | 'keys' | 'addressing'
>

/** The allowed properties of a peer. `bind` is included because members from a config have it. */
const PEER_KEYS = ['pid', 'endpoint', 'publicKey', 'bind', 'occasional']

/** The endpoints and public keys that other peers already use, for uniqueness checks. */
export interface TakenByPeers {
  /** Maps each normalized endpoint (see `endpointKey`) to the pid that uses it. */
  readonly pidByEndpoint: ReadonlyMap<string, Pid>
  /** Maps each public key, in text form, to the pid that uses it. */
  readonly pidByKey: ReadonlyMap<string, Pid>
}

/** Describes the valid pids in error messages. */
export const PID_RANGE = `an integer from 0 to ${PID_MAX}`

/**
 * Validates a map of peers. Returns every problem, formatted as
 * `peers[4].endpoint: expected …, got …`.
 *
 * @param peers unchecked input from the application, whose entries may have any type
 * @param rules the local node's settings. Its own pid must not be among the peers
 */
export function checkPeers(peers: Peers, rules: PeerRules): readonly string[] {
  const pidByEndpoint = new Map<string, Pid>()
  const pidByKey = new Map<string, Pid>()
  return [...(peers as ReadonlyMap<unknown, unknown>)].flatMap(([key, peer]) => {
    const path = formatPath('peers', [key])
    if (!isPid(key)) {
      const found = `${describeValue(key)}${textPidAdvice(key)}`
      return [`${path}: expected the map key to be ${PID_RANGE}, got ${found}`]
    }
    if (typeof peer !== 'object' || peer === null) {
      return [`${path}: expected { pid, endpoint }, got ${describeValue(peer)}`]
    }
    const { pid, endpoint, publicKey } = peer as Partial<Peer>
    const keyProblems =
      pid === key ? [] : [`${path}.pid: expected ${key} (its map key), got ${describeValue(pid)}`]
    const candidate = { ...peer, pid: key, endpoint, publicKey } as Peer
    const problems = checkPeer(candidate, rules, { pidByEndpoint, pidByKey })
    if (problems.length === 0) {
      pidByEndpoint.set(endpointKey(candidate), key)
      for (const text of publicKeyTexts(candidate)) pidByKey.set(text, key)
    }
    return [...keyProblems, ...problems]
  })
}

/**
 * Builds a valid set of peers from unchecked candidates. If two candidates share a pid, endpoint or
 * key, the first wins. An entry for the local node is skipped.
 */
export class PeerChoice {
  /** The reasons why candidates were rejected. */
  readonly problems: string[] = []
  readonly #rules: PeerRules
  readonly #peers = new Map<Pid, Peer>()
  readonly #taken = { pidByEndpoint: new Map<string, Pid>(), pidByKey: new Map<string, Pid>() }

  /** @param present existing peers, whose endpoints and keys are reserved for their pids */
  constructor(rules: PeerRules, present: Iterable<Peer> = []) {
    this.#rules = rules
    for (const peer of present) this.#take(peer)
  }

  /** Adds the valid candidates, and skips the rest. Validation takes up to 0.1 ms per candidate. */
  add(candidates: Iterable<Peer>): this {
    for (const peer of candidates) {
      if (peer.pid === this.#rules.pid || this.#peers.has(peer.pid)) continue
      const found = checkPeer(peer, this.#rules, this.#taken)
      this.problems.push(...found)
      if (found.length > 0) continue
      this.#peers.set(peer.pid, frozenPeer(peer))
      this.#take(peer)
    }
    return this
  }

  /** Returns the accepted candidates. */
  toPeers(): Peers {
    return frozenMap(this.#peers)
  }

  #take(peer: Peer): void {
    this.#taken.pidByEndpoint.set(endpointKey(peer), peer.pid)
    for (const key of publicKeyTexts(peer)) this.#taken.pidByKey.set(key, peer.pid)
  }
}

/**
 * Validates one peer, including that its endpoint and keys are unique. Returns every problem.
 *
 * @param peer input from the application, of which only the pid has been validated
 */
export function checkPeer(peer: Peer, rules: PeerRules, taken: TakenByPeers): readonly string[] {
  const { pid } = peer
  const path = formatPath('peers', [pid])
  if (pid === rules.pid) return [`${path}: expected a pid other than the node's own, got ${pid}`]
  return listenerProblems(path, peer, rules, taken)
}

/**
 * Validates the endpoint and keys of a seed (a node to ask for members, whose pid may be unknown).
 * Returns every problem.
 *
 * @param seed unchecked input from the application
 */
export function seedProblems(seed: unknown, rules: PeerRules): readonly string[] {
  if (typeof seed !== 'object' || seed === null) {
    return [`seed: expected { endpoint }, got ${describeValue(seed)}`]
  }
  const taken = { pidByEndpoint: new Map(), pidByKey: new Map() }
  return listenerProblems('seed', seed as Listener, rules, taken)
}

/**
 * Returns whether the node may connect to an endpoint. A ZeroMQ node without keys may only connect
 * locally, unless `insecure` is set.
 */
export function mayDial(endpoint: string, rules: PeerRules): boolean {
  const mayBeRemote = rules.keys !== undefined || rules.insecure || provesPids(rules.bind)
  return mayBeRemote || isLoopback(endpoint)
}

/** A node to connect to: a peer, or a seed address whose pid is unknown. */
type Listener = Omit<Peer, 'pid'> & { readonly pid?: Pid }

function listenerProblems(
  path: string,
  listener: Listener,
  rules: PeerRules,
  taken: TakenByPeers,
): readonly string[] {
  const { pid, endpoint, publicKey, occasional = false } = listener
  const error = describeEndpointError(listener, rules, taken.pidByEndpoint)
  const problems = error === undefined ? [] : [`${path}.endpoint: ${error}`]
  if (error === undefined && !mayDial(endpoint, rules)) {
    const expected = 'a local endpoint (because this node has no keys)'
    problems.push(
      `${path}.endpoint: expected ${expected}, got ${describeValue(endpoint)}: ${withoutKeysAdvice(rules)}`,
    )
  }
  if (typeof occasional !== 'boolean') {
    problems.push(`${path}.occasional: expected true or false, got ${describeValue(occasional)}`)
  }
  const keyProblems = describeKeyProblems(pid, publicKey, rules, taken.pidByKey)
  const unknown = unknownKeys(listener, PEER_KEYS)
  return [
    ...problems,
    ...keyProblems.map((problem) => `${path}.publicKey${problem}`),
    ...unknown.map(({ key, problem }) => `${formatPath(path, [key])}: ${problem}`),
  ]
}

/** Returns whether two peers with the same pid are equal. */
export function isSamePeer(one: Peer, other: Peer): boolean {
  if (one.endpoint !== other.endpoint || !one.occasional !== !other.occasional) return false
  const [keys, otherKeys] = [publicKeyTexts(one), publicKeyTexts(other)]
  return keys.length === otherKeys.length && keys.every((key, index) => key === otherKeys[index])
}

/**
 * The error text for the node's own secret key given as a peer's public key. It never quotes the
 * key.
 */
const OWN_SECRET_FOUND =
  'the secret key of this node: pass the public key of the peer, which rx-cluster keygen prints'

/**
 * Validates a peer's `publicKey`. Each problem is a suffix for the field's path: `: expected …` or
 * `[1]: expected …`.
 */
function describeKeyProblems(
  pid: Pid | undefined,
  publicKey: unknown,
  { pid: self, keys }: PeerRules,
  pidByKey: ReadonlyMap<string, Pid>,
): readonly string[] {
  if (keys === undefined || keys.isDerived) {
    const reason =
      keys === undefined ? 'this node has no keys' : 'all keys are derived from the cluster secret'
    return publicKey === undefined ? [] : [`: expected none, because ${reason}`]
  }
  const problems = publicKeyProblems(publicKey)
  if (problems.length > 0) {
    return problems.map(
      ({ index, problem }) => `${index === undefined ? '' : `[${index}]`}: ${problem}`,
    )
  }
  const ownKeys = new Set(keys.publicKeysOf(self).map(formatKey))
  const ownSecret = formatKey(keys.pair.secretKey)
  for (const text of publicKeyTexts({ publicKey } as Pick<Peer, 'publicKey'>)) {
    if (text === ownSecret) return [`: expected a public key, got ${OWN_SECRET_FOUND}`]
    const holder = ownKeys.has(text) ? self : pidByKey.get(text)
    if (holder !== undefined && holder !== pid) {
      return [`: expected a unique key, got the key of pid ${holder}`]
    }
  }
  return []
}

/**
 * Returns a peer's normalized endpoint, so that different spellings of one address compare equal.
 */
export function endpointKey({ endpoint }: Peer): string {
  return checkEndpoint(endpoint).normalized
}

/**
 * Returns the endpoint that the config lists or computes for a pid, or undefined if there is none.
 */
export function configuredEndpoint(config: NodeConfig, pid: Pid): string | undefined {
  if (!isPid(pid)) return undefined
  const member = config.members.get(pid)
  if (member !== undefined) return member.endpoint
  if (config.addressing === undefined) return undefined
  const { endpoint } = memberFor(config.addressing, pid)
  return endpointError(endpoint, 'connect') === undefined ? endpoint : undefined
}

/**
 * Builds the peer with this pid from the config.
 *
 * @throws ClusterError `PEER_ADDRESS_UNKNOWN` if the config has no endpoint for the pid
 */
export function resolvePeer(config: NodeConfig, pid: Pid): Peer {
  const endpoint = configuredEndpoint(config, pid)
  if (endpoint !== undefined) return frozenPeer({ ...config.members.get(pid), pid, endpoint })
  const message = `the config has no endpoint for pid ${pid}: use addPeer({ pid, endpoint })`
  throw new ClusterError('PEER_ADDRESS_UNKNOWN', message)
}

/**
 * The result of validating an endpoint. It is cached, because all nodes in a process have the same
 * peers.
 */
interface CheckedEndpoint {
  readonly error: EndpointError | undefined
  readonly normalized: string
}

const ENDPOINT_CACHE_MAX = 4_096
const endpointCache = new Map<string, CheckedEndpoint>()

function checkEndpoint(endpoint: string): CheckedEndpoint {
  const cached = endpointCache.get(endpoint)
  if (cached !== undefined) return cached
  if (endpointCache.size >= ENDPOINT_CACHE_MAX) endpointCache.clear()
  const checked = {
    error: endpointError(endpoint, 'connect'),
    normalized: normalizeEndpoint(endpoint),
  }
  endpointCache.set(endpoint, checked)
  return checked
}

function describeEndpointError(
  { pid, endpoint }: { readonly pid?: Pid; readonly endpoint: unknown },
  rules: PeerRules,
  others: ReadonlyMap<string, Pid>,
): string | undefined {
  if (typeof endpoint !== 'string') return `expected an endpoint, got ${describeValue(endpoint)}`
  const { error, normalized } = checkEndpoint(endpoint)
  if (error !== undefined) return `expected ${error.expected}, got ${error.got}`
  const mixed = mixedSchemes(endpoint, rules.bind)
  if (mixed !== undefined) return mixed
  if (isOwnEndpoint(normalized, rules)) {
    const got = `got ${describeValue(endpoint)}, which is this node's own endpoint`
    return `expected the endpoint of ${pid === undefined ? 'another node' : `peer ${pid}`}, ${got}`
  }
  const otherPid = others.get(normalized)
  if (otherPid === undefined || otherPid === pid) return undefined
  const got = `got ${describeValue(endpoint)}, which belongs to peer ${String(otherPid)}`
  return `expected a unique endpoint, ${got}`
}

/** Returns whether the local node listens at `endpoint`, which must be valid. */
export function listensAt(endpoint: string, rules: PeerRules): boolean {
  return isOwnEndpoint(checkEndpoint(endpoint).normalized, rules)
}

/**
 * Returns whether an endpoint is the local node's own: its advertised endpoint, its bind address,
 * or a loopback address covered by a wildcard bind.
 */
function isOwnEndpoint(normalized: string, { pid, bind, members }: PeerRules): boolean {
  const own = members.get(pid)?.endpoint
  if (own !== undefined && checkEndpoint(own).normalized === normalized) return true
  const bound = checkEndpoint(bind).normalized
  if (bound === normalized) return true
  const port = bound.slice(bound.lastIndexOf(':'))
  if (!normalized.endsWith(port)) return false
  const parsed = parseHostEndpoint(bound)
  return parsed !== undefined && isAnyHost(parsed.host) && isLoopback(normalized)
}
