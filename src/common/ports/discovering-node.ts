/** The discovering-node port: what a source of peers learns from the node that subscribes to it. */
import type { Observable } from 'rxjs'
import type { ClusterError } from '../model/cluster-error.ts'
import type { Links, Peer, Peers } from '../model/peer.ts'
import type { NodeEvent } from '../model/node-event.ts'
import type { Pid } from '../model/pid.ts'

/** An event of a source of peers. */
export type DiscoveryEvent = Extract<NodeEvent, { readonly type: 'discovery-failed' | 'pid-taken' }>

/** The peers that a node can have, and what is wrong with the others. */
export interface UsablePeers {
  readonly peers: Peers
  readonly error?: ClusterError
  /** Whether an entry needs other keys or another transport than the node was started with. */
  readonly needsRestart?: boolean
}

/** The node whose `peers` follow a source. */
export interface DiscoveringNode {
  readonly cluster: string
  /** The scheme for peers that are known by host and port. */
  readonly scheme?: 'tcp' | 'tls' | undefined
  /** A peer whose link is up has not left. */
  readonly links: { readonly value: Links }
  /** Emits when the node begins to close: then no source is needed any more. */
  readonly closing: Observable<unknown>
  /** Emits an event of the node, and warns of it unless the node has a log. */
  report(event: DiscoveryEvent): void
  /** Notes that a source is about to emit these peers. */
  found(pids: Iterable<Pid>): void
  /** Returns the node's present peers. */
  current(): Peers
  /** Returns whether a log must not supply this member, because `removePeer` or a source has removed it. */
  isDropped(member: Peer): boolean
  /** Notes that a pid has entered the members of a log, which outranks an earlier removal. */
  entered(pid: Pid): void
  /** Returns those peers that the node can have. */
  usable(peers: Peers): UsablePeers
  /** Returns the result of `usable` that the peers have come from, if it has an error. */
  unusable(): UsablePeers | undefined
  /** The watched config files that are ignored at present, each by its watcher and with its error. */
  readonly invalidFiles: Map<object, ClusterError>
}

/** Describes an event of a source in one sentence. */
export function describeDiscovery(event: DiscoveryEvent): string {
  if (event.type === 'discovery-failed') return `discovery: ${event.error.message}`
  return event.detail
}
