/** Peers, and the states of the links to them. */
import type { Pid } from './pid.ts'

/** Another process, and the endpoint where it listens. */
export interface Peer {
  readonly pid: Pid
  /** `tcp://host:port`, `ipc://path` or `inproc://name`. */
  readonly endpoint: string
  /**
   * Its public key, 40 characters of Z85; several while it is rotated. In a cluster with keys every
   * peer has one, but where all keys are derived from a `clusterSecret`.
   */
  readonly publicKey?: string | readonly string[] | undefined
  /**
   * Marks a client that is usually absent, such as the command line. It does not count in `ready`,
   * `health` or `majority`, and broadcasts do not queue for it. Default: false.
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
 * - `up`: the peer has accepted the session, and answers
 * - `unresponsive`: the socket is connected, but the peer's event loop does not answer
 * - `down`: refused, lost, or not a member; tried again with back-off
 * - `idle`: with `connect: 'lazy'` only: no session is open, and the next envelope opens one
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
   * When the state began, in whole milliseconds of the clock of the node's environment: of
   * `performance.now()`, or of virtual time in a simulation.
   */
  readonly sinceMs: number
  /**
   * Why the link is `down` or `unresponsive`, for people: `getaddrinfo ENOTFOUND orders-2`. It is
   * the latest reason, and changes while the state lasts.
   */
  readonly reason?: string | undefined
  /** True if the link is `down` because the peer has closed its node, until the peer is back. */
  readonly goodbye?: boolean | undefined
  /** True for the link to an occasional client. */
  readonly occasional?: boolean | undefined
}

/** Describes a link for a message: `down (no answer from tcp://…)`. */
export function describeLink({ state, reason }: Pick<Link, 'state' | 'reason'>): string {
  return reason === undefined ? state : `${state} (${reason})`
}

/** The link to every peer, except occasional clients that are not connected. */
export type Links = ReadonlyMap<Pid, Link>
