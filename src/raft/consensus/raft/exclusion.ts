/** Excludes replicas whose disk may have lost votes or acknowledged entries: see `identity.ts`. */
import type { Exclusion, RaftMessage } from './raft-message.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Received, Raft, RaftEffect } from './raft-state.ts'
import type { StepContext } from '../../../common/model/step.ts'
import { becomeFollower } from './roles.ts'
import { isAsNew } from './raft-log.ts'
import { continues, recordOf } from './identity.ts'

/**
 * Returns whether to accept a message, judging by its sender's disk. If that disk does not match
 * the recorded one, the sender normally gets an `exclusion`.
 */
export function checkIdentity(
  raft: Raft,
  { from, identity, origin, message }: Received,
  effects: RaftEffect[],
): boolean {
  const { bootstrap, log } = raft
  if (bootstrap !== undefined) {
    if (message.type === 'introduction' || message.type === 'exclusion') return true
    // While the log is empty, accept Raft messages only from a disk that has introduced itself.
    // Others may be delayed messages of an earlier group, founded with a disk that is gone.
    return bootstrap.identities.get(from)?.replicaId === identity.replicaId
  }
  const recorded = log.membership.identities.get(from)
  if (recorded === undefined) return !isLate(raft, from, message)
  if (continues(identity, recorded)) return true
  // Whether the sender's log no longer lists the disk that this log records. If so, one of the two
  // logs is behind.
  const isReplaced = origin?.includes(recorded.replicaId, 1) === false && origin.length > 0
  if (isReplaced && isAhead(raft, from, message)) return true
  effects.push({ type: 'ignored', from, reason: 'other-disk' })
  const isAnswer = message.type === 'vote-answer' || message.type === 'introduction'
  // Never answer an exclusion with an exclusion, or two replicas that exclude each other would loop
  // forever.
  if (message.type !== 'exclusion' && !(isReplaced && isAnswer)) {
    const exclusion = { type: 'exclusion', ...recordOf(identity) } as const
    effects.push({ type: 'send', to: from, message: exclusion })
  }
  return false
}

/**
 * Returns whether the sender is ahead of this replica, which has then missed the replacement of the
 * sender's disk. A disk that was replaced can neither lead a later term nor have a newer log.
 */
function isAhead({ term, leader, log }: Raft, from: Pid, message: RaftMessage): boolean {
  if (message.type === 'vote-request') return !isAsNew(log.last, message.last)
  const isLeading = message.type === 'append-request' || message.type === 'snapshot-part'
  return isLeading ? message.term >= term : from === leader
}

/**
 * Returns whether a message may be a delayed one from a replaced disk, which the leader would
 * mistake for the new disk. Only two kinds are safe: an `introduction`, and an `append-answer` to a
 * request that was sent after the replacement.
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

/**
 * Ends this replica's exclusion once the log records its current disk, as it does after a
 * replacement.
 */
export function checkExclusion(raft: Raft): void {
  if (!raft.isExcluded) return
  const recorded = raft.log.membership.identities.get(raft.pid)
  const own = recordOf(raft.identity)
  // Compare the incarnation too, because the log of a restored copy records an earlier incarnation
  // of the same disk.
  const isRecorded = recorded?.incarnation === own.incarnation
  if (isRecorded && recorded?.replicaId === own.replicaId) raft.isExcluded = false
}

/**
 * Marks this replica as excluded, if the message refers to its current disk. The replica then no
 * longer leads, campaigns or votes, because that disk cannot be trusted.
 */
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
