/** What the layers above need of a node beyond its API. */
import type { Observable } from 'rxjs'
import type { Incarnation } from '../common/model/envelope.ts'
import type { NodeEvent } from '../common/model/node-event.ts'
import type { Pid } from '../common/model/pid.ts'
import type { Answer, Greeting } from './admission/ask-members.ts'
import type { ClusterNode } from './cluster-node.ts'
import type { PeersSubject } from './peers-subject.ts'

/** The internals of one node. */
export interface NodeInternals {
  readonly peers: PeersSubject
  /** Unlike one of `node.events`, a subscriber does not silence warnings and errors. */
  readonly events: Observable<NodeEvent>
  /** Asks a node that admits others for its members: over the link to `peer`, if that can. */
  ask(endpoint: string, greeting: Greeting, peer?: Pid): Observable<Answer>
  /** Listens at another address instead, and emits then. After an error, nothing has changed. */
  move(bind: string): Observable<void>
  incarnationOf(pid: Pid): Incarnation | undefined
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
