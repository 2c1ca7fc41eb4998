/** Peers, and the states of the links to them. */
import type { Pid } from './pid.ts'

/** Another process in the cluster, and the endpoint that it listens on. */
export interface Peer {
  readonly pid: Pid
  /** The address of the peer, such as `tcp://host:port`, `ipc://path` or `inproc://name`. */
  readonly endpoint: string
  /**
   * The peer's public key, as 40 Z85 characters, or several keys during a rotation. If the cluster
   * uses keys, every peer needs one, unless the keys are derived from a `clusterSecret`.
   */
  readonly publicKey?: string | readonly string[] | undefined
  /**
   * Marks a client that is usually absent, such as the CLI. `ready`, `health` and `majority` ignore
   * the client, and broadcasts are not queued for it. Default: false.
   */
  readonly occasional?: boolean | undefined
}

/** Returns the pids of the peers that are not occasional clients. */
export function regularPids(peers: Peers): Pid[] {
  return [...peers].filter(([, peer]) => peer?.occasional !== true).map(([pid]) => pid)
}

/** Returns a frozen copy that holds the fields of a peer, and nothing else. */
export function frozenPeer({ pid, endpoint, publicKey, occasional }: Peer): Peer {
  if (occasional) return Object.freeze({ ...frozenPeer({ pid, endpoint, publicKey }), occasional })
  if (publicKey === undefined) return Object.freeze({ pid, endpoint })
  const key = typeof publicKey === 'string' ? publicKey : Object.freeze([...publicKey])
  return Object.freeze({ pid, endpoint, publicKey: key })
}

/** The other members of the cluster, by pid. */
export type Peers = ReadonlyMap<Pid, Peer>

/**
 * The state of the link to a peer.
 *
 * - `connecting`: not connected yet, and no attempt has failed yet
 * - `up`: the peer has accepted the session and is responding
 * - `unresponsive`: the socket is open, but the peer is silent: it is blocked, frozen or cut off
 * - `down`: the connection was refused or lost, or the peer does not list this node as a member;
 *   the node retries with backoff
 * - `idle`: no session is open, and the next envelope opens one (only with `connect: 'lazy'`)
 */
export type LinkState = 'connecting' | 'up' | 'unresponsive' | 'down' | 'idle'

/** Returns whether nothing is known to be wrong with a link: it is `up` or `idle`. */
export function isUsable(state: LinkState | undefined): boolean {
  return state === 'up' || state === 'idle'
}

/** The link to a peer. */
export interface Link {
  readonly state: LinkState
  /**
   * When the link entered this state, in whole milliseconds. The clock is `performance.now()`, or
   * virtual time in a simulation.
   */
  readonly sinceMs: number
  /**
   * A human-readable reason why the link is `down` or `unresponsive`, such as
   * `getaddrinfo ENOTFOUND orders-2`. This is the latest reason, so it can change while the state
   * stays the same.
   */
  readonly reason?: string | undefined
  /**
   * True if the link is `down` because the peer closed its node. It stays true until the peer is
   * back.
   */
  readonly goodbye?: boolean | undefined
  /** True for the link to an occasional client. */
  readonly occasional?: boolean | undefined
}

/** Describes a link for a message: `down (no answer from tcp://…)`. */
export function describeLink({ state, reason }: Pick<Link, 'state' | 'reason'>): string {
  return reason === undefined ? state : `${state} (${reason})`
}

/** The links to all peers, except occasional clients that are not connected. */
export type Links = ReadonlyMap<Pid, Link>
