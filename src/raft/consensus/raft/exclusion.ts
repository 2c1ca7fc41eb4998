/** Keeps replicas out whose disk has forgotten what it promised: see `identity.ts`. */
import type { Exclusion, RaftMessage } from './raft-message.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Received, Raft, RaftEffect } from './raft-state.ts'
import type { StepContext } from '../../../common/model/step.ts'
import { becomeFollower } from './roles.ts'
import { isAsNew } from './raft-log.ts'
import { continues, recordOf } from './identity.ts'

/**
 * Returns whether a message is from the disk that the group knows. If not, its sender gets an
 * exclusion.
 */
export function checkIdentity(
  raft: Raft,
  { from, identity, origin, message }: Received,
  effects: RaftEffect[],
): boolean {
  const { bootstrap, log } = raft
  if (bootstrap !== undefined) {
    if (message.type === 'introduction' || message.type === 'exclusion') return true
    // Others may be late messages of a group that was founded by a disk that is gone.
    return bootstrap.identities.get(from)?.replicaId === identity.replicaId
  }
  const recorded = log.membership.identities.get(from)
  if (recorded === undefined) return !isLate(raft, from, message)
  if (continues(identity, recorded)) return true
  // The sender's log has another disk in place of the recorded one, so one of the logs is behind.
  const isReplaced = origin?.includes(recorded.replicaId, 1) === false && origin.length > 0
  if (isReplaced && isAhead(raft, from, message)) return true
  effects.push({ type: 'ignored', from, reason: 'other-disk' })
  const isAnswer = message.type === 'vote-answer' || message.type === 'introduction'
  // Two replicas that exclude each other would answer for ever.
  if (message.type !== 'exclusion' && !(isReplaced && isAnswer)) {
    const exclusion = { type: 'exclusion', ...recordOf(identity) } as const
    effects.push({ type: 'send', to: from, message: exclusion })
  }
  return false
}

/**
 * Returns whether the sender knows more than this replica, which has missed its replacement. A disk
 * that was replaced can neither lead a later term nor have a newer log.
 */
function isAhead({ term, leader, log }: Raft, from: Pid, message: RaftMessage): boolean {
  if (message.type === 'vote-request') return !isAsNew(log.last, message.last)
  const isLeading = message.type === 'append-request' || message.type === 'snapshot-part'
  return isLeading ? message.term >= term : from === leader
}

/**
 * Returns whether a message may be from the disk that was replaced: the leader would take that for
 * the new one. An answer to what it has sent since cannot be, nor what a disk without a log says.
 */
function isLate(raft: Raft, from: Pid, message: RaftMessage): boolean {
  const { role, term, log, followers } = raft
  const progress = followers.get(from)
  if (role !== 'leader' || log.membership.identities.size === 0 || progress === undefined) {
    return false
  }
  if (message.type === 'introduction') return false
  const isAnswer = message.type === 'append-answer' && message.term === term
  return !isAnswer || message.round <= progress.firstRound
}

/** Ends the exclusion once the log has recorded this disk: the replica was replaced by itself. */
export function checkExclusion(raft: Raft): void {
  if (!raft.isExcluded) return
  const recorded = raft.log.membership.identities.get(raft.pid)
  const own = recordOf(raft.identity)
  // The log of an old copy has an earlier incarnation of the same disk.
  const isRecorded = recorded?.incarnation === own.incarnation
  if (isRecorded && recorded?.replicaId === own.replicaId) raft.isExcluded = false
}

/** Stops leading, standing for election and voting: what this disk promises is void. */
export function onExclusion(
  raft: Raft,
  { replicaId, incarnation }: Exclusion,
  context: StepContext,
): void {
  const own = recordOf(raft.identity)
  if (replicaId !== own.replicaId || incarnation !== own.incarnation || raft.isExcluded) return
  raft.isExcluded = true
  if (raft.role !== 'follower') becomeFollower(raft, raft.term, undefined, context)
}
