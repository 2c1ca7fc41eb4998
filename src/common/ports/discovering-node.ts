/**
 * The interface that a discovery source uses to query and notify the node that subscribes to it.
 */
import type { Observable } from 'rxjs'
import type { ClusterError } from '../model/cluster-error.ts'
import type { Links, Peer, Peers } from '../model/peer.ts'
import type { NodeEvent } from '../model/node-event.ts'
import type { Pid } from '../model/pid.ts'

/** The node events that a discovery source can report. */
export type DiscoveryEvent = Extract<NodeEvent, { readonly type: 'discovery-failed' | 'pid-taken' }>

/** The discovered peers that a node can use, and an error that describes the rejected ones. */
export interface UsablePeers {
  readonly peers: Peers
  readonly error?: ClusterError
  /**
   * Whether a rejected peer needs different keys or a different transport, and so a restart of this
   * node.
   */
  readonly needsRestart?: boolean
}

/** A node whose `peers` are fed by a discovery source. */
export interface DiscoveringNode {
  readonly cluster: string
  /** The URL scheme to use for peers that are discovered as a host and a port. */
  readonly scheme?: 'tcp' | 'tls' | undefined
  /** The node's links. A source uses them to keep an unlisted peer whose link is still up. */
  readonly links: { readonly value: Links }
  /** Emits when the node begins to close, so that the source can stop. */
  readonly closing: Observable<unknown>
  /**
   * Emits the event on the node. It also prints a warning, unless a logger or the CLI shows the
   * event.
   */
  report(event: DiscoveryEvent): void
  /**
   * Marks these pids as discovered, except those that are already peers or in the config. A source
   * calls it just before it emits them.
   */
  found(pids: Iterable<Pid>): void
  /** Returns the node's present peers. */
  current(): Peers
  /**
   * Returns whether a removal by `removePeer` or a source still keeps a Raft log from adding this
   * member again.
   */
  isDropped(member: Peer): boolean
  /**
   * Records that a Raft group has added this pid to its members. That overrides an earlier removal,
   * unless the member still has the removed key.
   */
  entered(pid: Pid): void
  /** Filters out the peers that the node cannot use. */
  usable(peers: Peers): UsablePeers
  /**
   * Returns the result of `usable` that produced the current peers, if that result had an error.
   */
  unusable(): UsablePeers | undefined
  /**
   * The errors of the watched config files that are currently invalid and ignored, keyed by
   * watcher.
   */
  readonly invalidFiles: Map<object, ClusterError>
}

/** Describes a discovery event in one sentence. */
export function describeDiscovery(event: DiscoveryEvent): string {
  if (event.type === 'discovery-failed') return `discovery: ${event.error.message}`
  return event.detail
}
