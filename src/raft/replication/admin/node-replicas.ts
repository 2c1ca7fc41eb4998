/** A registry of each node's replicas, for monitoring and administration. */
import type { GroupMembers, MemberChange, ReplicaEvent } from '../replica.ts'
import type { CompactionReport, LockReport, ReplicaReport, StoreReport } from './report.ts'
import { type Observable, Subject } from 'rxjs'
import type { RunningWork } from '../../../common/ports/facilities/running-work.ts'
import { nodePart } from '../../../common/ports/node-services.ts'

/** The interface of a replica for monitoring and administration. */
export interface ManagedReplica {
  readonly isLive: boolean
  report(): ReplicaReport
  change(change: MemberChange): Observable<GroupMembers>
  readonly disk: { compact(): Observable<CompactionReport> }
  readonly store: ManagedStore | undefined
}

/** The additional admin interface of a replica that runs a store. */
export interface ManagedStore {
  report(): StoreReport
  /** Emits one page of locks, sorted by name. An empty page marks the end. */
  locks(after: string | undefined): Observable<readonly LockReport[]>
}

/**
 * An event of a replica that `logTo` writes. The types `state`, `leader` and `members` say which
 * part of the report has changed.
 */
export type ReplicaLogEvent = { readonly group: string } & (
  | { readonly type: 'state' | 'leader' | 'members'; readonly report: ReplicaReport }
  | { readonly type: 'warning'; readonly text: string }
  | ReplicaEvent
)

/** The replicas of one node. */
export interface NodeReplicas {
  /**
   * The replicas by group name. A replica that has failed stays listed until it is closed or opened
   * again.
   */
  readonly byGroup: Map<string, ManagedReplica>
  readonly logEvents: Subject<ReplicaLogEvent>
}

/** Returns the replicas of a node, given the node or any of its mailboxes. */
export const replicasOfNode = nodePart<NodeReplicas>(() => ({
  byGroup: new Map(),
  logEvents: new Subject(),
}))

/** What `whileLeader` needs of a replica. */
export interface ReplicaOwner {
  readonly mailbox: object
  readonly group: string
  readonly work: RunningWork
  /**
   * Whether `whileLeader` has been subscribed to. If so, the replica transfers its leadership when
   * its node closes.
   */
  hasJobs?: boolean
}

/**
 * The node and the group of each replica. The key is the replica's `status`, so that the lookup
 * also works for a wrapper around a replica.
 */
export const REPLICA_OWNERS = new WeakMap<object, ReplicaOwner>()

/** Returns a report of each replica of a node in this process. */
export function replicaReports(node: object): ReplicaReport[] {
  return [...replicasOfNode(node).byGroup.values()].map((replica) => replica.report())
}
