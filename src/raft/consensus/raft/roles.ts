/** How a replica enters a term and follows a leader. */
import { invariant } from './invariant.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Raft, RaftEffect } from './raft-state.ts'
import type { StepContext } from '../../../common/model/step.ts'
import type { Index, Term } from './raft-log.ts'
import { EMPTY_LIST } from '../../../common/base/list.ts'
import { electionSlackMs, staggerMs } from './pace.ts'
import { saveTerm } from './writes.ts'

/**
 * Becomes a follower of `leader` in `term`, for example after learning of a later term (thesis,
 * section 3.3).
 *
 * @param term at least the current term
 * @param leader undefined if the leader of the term is not known
 */
export function becomeFollower(
  raft: Raft,
  term: Term,
  leader: Pid | undefined,
  context: StepContext,
): void {
  if (term > raft.term) enterTerm(raft, term, undefined)
  // A follower resets its election timer only for a leader or a granted vote. Otherwise a candidate
  // that cannot win could keep a better one from campaigning.
  const { role } = raft
  raft.role = 'follower'
  if (role === 'leader') {
    raft.pace.askedMs = context.nowMs
    // Update the leader before the timer is reset below, so that the timer allows for a whole
    // election.
    setLeader(raft, leader)
  }
  if (role !== 'follower' || leader !== undefined) postponeElection(raft, context)
  raft.votes.clear()
  raft.change = undefined
  raft.transfer = undefined
  raft.held = undefined
  raft.followers.clear()
  raft.heartbeatAtMs = Infinity
  setLeader(raft, leader)
}

/** Enters a new term, with the vote that this replica casts in it, if any. */
export function enterTerm(raft: Raft, term: Term, votedFor: Pid | undefined): void {
  invariant(term > raft.term, 'the term must only increase')
  raft.term = term
  raft.votedFor = votedFor
  raft.comparedIndex = 0
  raft.leaderRound = 0
  raft.answerDue = false
  saveTerm(raft)
}

/**
 * Sets the leader. Pending local reads are queued again for the new leader, and the reads of other
 * replicas are dropped.
 */
export function setLeader(raft: Raft, leader: Pid | undefined): void {
  if (raft.leader === leader) return
  raft.leader = leader
  if (leader !== undefined && leader !== raft.lostLeader?.pid) raft.lostLeader = undefined
  const { reads } = raft
  const own = [...reads.inFlight, ...reads.waiting].filter((read) => 'ticket' in read)
  reads.waiting = own.length === 0 ? EMPTY_LIST : own
  reads.inFlight = EMPTY_LIST
  // Change the request id, so that a late answer from the old leader cannot release later reads.
  reads.requestId++
}

/** Resets the election timer. Its random part makes two simultaneous candidates unlikely. */
export function postponeElection(raft: Raft, { nowMs, random }: StepContext): void {
  // Add `electionSlackMs` only while there is no leader. An election waits for disks and round
  // trips, but heartbeats do not.
  const isElecting = raft.leader === undefined
  const extraMs = staggerMs(raft, nowMs) + (isElecting ? electionSlackMs(raft, nowMs) : 0)
  raft.electionAtMs = nowMs + leaderTimeoutMs(raft) * (1 + random()) + extraMs
}

/**
 * Returns how long the leader may be silent. The time is short if the leader's connection has just
 * closed.
 */
export function leaderTimeoutMs({ leader, lostLeader, tuning }: Raft): number {
  const isSuspected = lostLeader !== undefined && lostLeader.pid === leader
  return Math.min(tuning.electionTimeoutMs, isSuspected ? 2 * tuning.heartbeatMs : Infinity)
}

/** Raises the commit index. */
export function setCommit(raft: Raft, index: Index, effects: RaftEffect[]): void {
  const { log, tuning } = raft
  invariant(index >= raft.commitIndex, 'the commit index must never decrease')
  invariant(index <= log.last.index, 'the commit index must not pass the end of the log')
  raft.commitIndex = index
  // Abandon an incoming snapshot whose entries have been committed through the log in the meantime.
  if ((raft.receiving?.last.index ?? Infinity) <= index) raft.receiving = undefined
  effects.push({ type: 'commit', index })
  // Evict only durable entries from memory, because followers and the state machine must be able to
  // read them back.
  log.release(Math.min(index, log.durableIndex), tuning.memoryBytesMax)
}
