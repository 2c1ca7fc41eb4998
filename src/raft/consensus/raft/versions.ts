/**
 * Raises the version of the state machine once every member supports it.
 *
 * The version is part of the membership. It therefore takes effect at the same entry on all
 * replicas, and every snapshot includes it.
 */
import { type Membership, replicasOf, versionOf } from './membership.ts'
import type { Raft } from './raft-state.ts'
import { appendMembership } from './leadership.ts'
import { recordOf } from './identity.ts'

const FOUNDINGS = 2 ** 48

/** Returns the membership raised to the highest version that all its replicas support. */
export function withCommonVersion(raft: Raft, membership: Membership): Membership {
  const supported = replicasOf(membership).map((pid) => raft.versions.get(pid) ?? 1)
  const version = Math.min(raft.tuning.version, ...supported)
  if (version <= versionOf(membership)) return membership
  // Derive a random founding number from the replica id and the incarnation, which are both random.
  const { replicaId, incarnation } = recordOf(raft.identity)
  const { founding = 1 + ((replicaId + incarnation) % FOUNDINGS) } = membership
  return { ...membership, version, founding }
}

/** As the leader, appends the entry that raises the version, if all members are ready for it. */
export function advanceVersion(raft: Raft, nowMs: number): void {
  const { log, tuning, commitIndex, followers } = raft
  if (versionOf(log.membership) >= tuning.version || raft.transfer !== undefined) return
  if (log.membershipIndex > commitIndex || log.termAt(commitIndex) !== raft.term) return
  for (const { state, answeredMs } of followers.values()) {
    // Wait until every member is replicating, because an absent member may come back with an older
    // release.
    if (state !== 'replicate' || nowMs >= answeredMs + tuning.electionTimeoutMs) return
  }
  const raised = withCommonVersion(raft, log.membership)
  if (raised !== log.membership) appendMembership(raft, raised, nowMs)
}
