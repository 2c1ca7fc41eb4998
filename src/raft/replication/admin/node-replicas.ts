/** The replicas of each node, for those who monitor it. */
import type { GroupMembers, MemberChange, ReplicaEvent } from '../replica.ts'
import type { CompactionReport, LockReport, ReplicaReport, StoreReport } from './report.ts'
import { type Observable, Subject } from 'rxjs'
import type { RunningWork } from '../../../common/ports/facilities/running-work.ts'
import { nodePart } from '../../../common/ports/node-services.ts'

/** What can be seen of a replica, and done to it, from outside. */
export interface ManagedReplica {
  readonly isLive: boolean
  report(): ReplicaReport
  change(change: MemberChange): Observable<GroupMembers>
  readonly disk: { compact(): Observable<CompactionReport> }
  readonly store: ManagedStore | undefined
}

/** What a store adds. */
export interface ManagedStore {
  report(): StoreReport
  /** Emits one page of locks, in order of their names; an empty one at the end. */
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
  /** A replica that has failed stays until it is closed or opened again. */
  readonly byGroup: Map<string, ManagedReplica>
  readonly logEvents: Subject<ReplicaLogEvent>
}

/** Takes a node, or any of its mailboxes. */
export const replicasOfNode = nodePart<NodeReplicas>(() => ({
  byGroup: new Map(),
  logEvents: new Subject(),
}))

/** What `whileLeader` needs of a replica. */
export interface ReplicaOwner {
  readonly mailbox: object
  readonly group: string
  readonly work: RunningWork
  /** Whether `whileLeader` has been subscribed to. The replica then hands over when its node closes. */
  hasJobs?: boolean
}

/** The node and the group of each replica, by its `status`, which a wrapper passes on too. */
export const REPLICA_OWNERS = new WeakMap<object, ReplicaOwner>()

/** Returns a report of each replica of a node in this process. */
export function replicaReports(node: object): ReplicaReport[] {
  return [...replicasOfNode(node).byGroup.values()].map((replica) => replica.report())
}
