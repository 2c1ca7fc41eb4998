/** What the layers above need of a node beyond its API. */
import type { Observable } from 'rxjs'
import type { NodeEvent } from '../model/node-event.ts'
import type { Pid } from '../model/pid.ts'
import type { Answer } from './admission/ask-members.ts'
import type { ClusterNode } from './cluster-node.ts'
import type { PeersSubject } from './peers-subject.ts'

/** The internals of one node. */
export interface NodeInternals {
  readonly peers: PeersSubject
  /** Unlike one of `node.events`, a subscriber does not silence warnings and errors. */
  readonly events: Observable<NodeEvent>
  /** Asks a node that admits others for its members. */
  ask(endpoint: string): Observable<Answer>
  /** Returns whether a peer has connected to this node. */
  hasCalled(pid: Pid): boolean
}

const INTERNALS = new WeakMap<ClusterNode, NodeInternals>()

/** Makes `internalsOf(node)` return the internals. */
export function provideInternals(node: ClusterNode, internals: NodeInternals): void {
  INTERNALS.set(node, internals)
}

/** Returns the internals of a node that this library has opened. */
export function internalsOf(node: ClusterNode): NodeInternals {
  return INTERNALS.get(node) as NodeInternals
}
