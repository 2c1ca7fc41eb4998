/**
 * Bootstraps ("founds") a new group once, when all its members have an empty log.
 *
 * 1. The members exchange `introduction` messages, which confirm the id of the receiver's disk.
 * 2. The member with the lowest pid writes the membership as its first entry, and campaigns.
 * 3. The other members receive that entry from their leader, like any other entry.
 *
 * Step 2 waits until every other member has confirmed the founder's disk. So a member that was
 * wiped cannot found a second group from delayed messages of the first group.
 */
import { withCommonVersion } from './versions.ts'
import type { Bootstrap, Raft, RaftEffect } from './raft-state.ts'
import type { Introduction } from './raft-message.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { StepContext } from '../../../common/model/step.ts'
import { EMPTY_LIST } from '../../../common/base/list.ts'
import { appendBlock } from './writes.ts'
import { becomeFollower } from './roles.ts'
import { type ReplicaIdentity, foundingMembership, recordOf } from './identity.ts'
import { membershipBlock } from '../log/block.ts'

/** The term of the entry at index 1, which founds the group. */
const FIRST_TERM = 1

/**
 * Sends an `introduction` to all other members at every heartbeat interval, while this replica's
 * log is empty.
 */
export function introduce(raft: Raft, context: StepContext, effects: RaftEffect[]): void {
  const { bootstrap, pid, tuning } = raft
  if (bootstrap === undefined || context.nowMs < bootstrap.introduceAtMs) return
  bootstrap.introduceAtMs = context.nowMs + tuning.heartbeatMs
  for (const to of bootstrap.members) {
    if (to !== pid) effects.push({ type: 'send', to, message: introductionTo(bootstrap, to) })
  }
  // Try to found the group now, because a group of one receives no introductions.
  found(raft, context)
}

function introductionTo({ members, identities }: Bootstrap, to: Pid): Introduction {
  const replicaId = identities.get(to)?.replicaId ?? 0
  return { type: 'introduction', hasLog: false, members, replicaId }
}

/**
 * Handles an `introduction`. A replica with an empty log records the sender's disk, and tries to
 * found the group. A replica with entries answers an empty sender that the group exists.
 */
export function onIntroduction(
  raft: Raft,
  from: Pid,
  identity: ReplicaIdentity,
  { hasLog, members, replicaId }: Introduction,
  context: StepContext,
  effects: RaftEffect[],
): void {
  const { bootstrap } = raft
  if (bootstrap === undefined) {
    if (hasLog) return
    const answer = {
      type: 'introduction',
      hasLog: true,
      members: EMPTY_LIST,
      replicaId: 0,
    } as const
    effects.push({ type: 'send', to: from, message: answer })
    return
  }
  if (hasLog) {
    bootstrap.isFounded = true
  } else if (`${members}` !== `${bootstrap.members}`) {
    effects.push({ type: 'ignored', from, reason: 'other-members' })
    return
  }
  const isNew = bootstrap.identities.get(from)?.replicaId !== identity.replicaId
  bootstrap.identities.set(from, identity)
  if (replicaId === raft.identity.replicaId) bootstrap.acquainted.add(from)
  else bootstrap.acquainted.delete(from)
  if (isNew) effects.push({ type: 'send', to: from, message: introductionTo(bootstrap, from) })
  found(raft, context)
}

/** Writes the first log entry, if this replica has the lowest pid and all members know its disk. */
function found(raft: Raft, context: StepContext): void {
  const { bootstrap, pid } = raft
  if (bootstrap === undefined || bootstrap.isFounded || bootstrap.members[0] !== pid) return
  if (awaitedBy(raft).length > 0) return
  // Do not found a group if this replica has lost a log with more than one entry: the group exists
  // already.
  if ((raft.recovering?.index ?? 0) > 1) return
  const identities = new Map(
    [...bootstrap.identities].map(([member, identity]) => [member, recordOf(identity)]),
  )
  identities.set(pid, recordOf(raft.identity))
  if (raft.term < FIRST_TERM) becomeFollower(raft, FIRST_TERM, undefined, context)
  const membership = withCommonVersion(raft, foundingMembership(identities))
  appendBlock(raft, membershipBlock(FIRST_TERM, 1, membership))
  raft.electionAtMs = context.nowMs
}

/** Returns the members that have to start before the group can be founded. */
export function awaitedBy({ bootstrap }: Raft): readonly Pid[] {
  if (bootstrap === undefined || bootstrap.isFounded) return EMPTY_LIST
  const awaited = bootstrap.members.filter((pid) => !bootstrap.acquainted.has(pid))
  return awaited.length === 0 ? EMPTY_LIST : awaited
}

/** Ends the bootstrap once the log has a membership. */
export function checkBootstrap(raft: Raft): void {
  if (raft.bootstrap !== undefined && raft.log.membership.voters.length > 0) {
    raft.bootstrap = undefined
  }
}
