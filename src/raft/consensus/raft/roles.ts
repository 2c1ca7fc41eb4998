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
 * Follows `leader` in `term`. Every message of a later term leads here (thesis, section 3.3).
 *
 * @param term at least the present one
 * @param leader undefined where the leader of the term is not known
 */
export function becomeFollower(
  raft: Raft,
  term: Term,
  leader: Pid | undefined,
  context: StepContext,
): void {
  if (term > raft.term) enterTerm(raft, term, undefined)
  // Only a leader or a granted vote postpones the election of a follower (thesis, section 3.4).
  // Otherwise a candidate that cannot win could keep the one that can from standing.
  const { role } = raft
  raft.role = 'follower'
  if (role === 'leader') {
    raft.pace.askedMs = context.nowMs
    // First, so that the election of its successor gets its whole time.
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

/** Begins a term, with a vote or without. */
export function enterTerm(raft: Raft, term: Term, votedFor: Pid | undefined): void {
  invariant(term > raft.term, 'the term must only increase')
  raft.term = term
  raft.votedFor = votedFor
  raft.comparedIndex = 0
  raft.leaderRound = 0
  raft.answerDue = false
  saveTerm(raft)
}

/** Sets the leader. Reads that wait for the former one are asked of the new one. */
export function setLeader(raft: Raft, leader: Pid | undefined): void {
  if (raft.leader === leader) return
  raft.leader = leader
  if (leader !== undefined && leader !== raft.lostLeader?.pid) raft.lostLeader = undefined
  const { reads } = raft
  const own = [...reads.inFlight, ...reads.waiting].filter((read) => 'ticket' in read)
  reads.waiting = own.length === 0 ? EMPTY_LIST : own
  reads.inFlight = EMPTY_LIST
  // The answer of the former leader may still come, and would release later reads.
  reads.requestId++
}

/** Lets an election timeout pass; its random part makes two candidates at once unlikely. */
export function postponeElection(raft: Raft, { nowMs, random }: StepContext): void {
  // Heartbeats wait for no disk and no answer, but an election does.
  const isElecting = raft.leader === undefined
  const extraMs = staggerMs(raft, nowMs) + (isElecting ? electionSlackMs(raft, nowMs) : 0)
  raft.electionAtMs = nowMs + leaderTimeoutMs(raft) * (1 + random()) + extraMs
}

/** Returns how long the leader may be silent: briefly, if its connection has just closed. */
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
  // Its entries have come in the meantime.
  if ((raft.receiving?.last.index ?? Infinity) <= index) raft.receiving = undefined
  effects.push({ type: 'commit', index })
  // What is forgotten must be on the disk, for followers and for the state machine.
  log.release(Math.min(index, log.durableIndex), tuning.memoryBytesMax)
}
