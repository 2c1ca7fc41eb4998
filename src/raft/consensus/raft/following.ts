/**
 * The follower's side of log replication: appends the leader's entries and acknowledges what is
 * durable.
 */
import { invariant, protectCommitted } from './invariant.ts'
import type { AppendAnswer, AppendRequest } from './raft-message.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Raft, RaftEffect } from './raft-state.ts'
import type { StepContext } from '../../../common/model/step.ts'
import { EMPTY_LIST } from '../../../common/base/list.ts'
import { appendBlock, truncateLog, unsavedOf } from './writes.ts'
import { becomeFollower, postponeElection, setCommit, setLeader } from './roles.ts'
import { type EntryBlock, type LogPosition, type Term, isAsNew, lastIndexOf } from './raft-log.ts'

/**
 * Follows the sender of a request, unless the request's term is stale.
 * @returns whether the sender is accepted as the leader
 */
export function acceptLeader(raft: Raft, from: Pid, term: Term, context: StepContext): boolean {
  // Compare with the log's last term too: after a crash, the snapshot can have a later term than
  // the saved one.
  if (term < Math.max(raft.term, raft.log.last.term)) return false
  invariant(term > raft.term || (raft.leader ?? from) === from, 'a term must have only one leader')
  if (term > raft.term || raft.role !== 'follower') becomeFollower(raft, term, from, context)
  setLeader(raft, from)
  raft.leaderSeenMs = context.nowMs
  const { leaseClockDrift, electionTimeoutMs, heartbeatMs } = raft.tuning
  // Treat a lost leader as alive again only after a heartbeat interval. A dead leader's last
  // requests can arrive just after its other connection has closed.
  if (raft.lostLeader !== undefined && context.nowMs >= raft.lostLeader.atMs + heartbeatMs) {
    raft.lostLeader = undefined
  }
  // Protect the leader's lease by not voting for one election timeout, even if a later term makes
  // this replica forget the leader.
  if (leaseClockDrift !== undefined) raft.voteAtMs = context.nowMs + electionTimeoutMs
  postponeElection(raft, context)
  return true
}

/**
 * Appends the leader's entries if the preceding entry matches, and otherwise reports the conflict
 * (thesis, section 3.5).
 */
export function onAppendRequest(
  raft: Raft,
  from: Pid,
  request: AppendRequest,
  context: StepContext,
  effects: RaftEffect[],
): void {
  const { term, round, previous, commitIndex } = request
  if (!acceptLeader(raft, from, term, context)) {
    // Answer with the current term, so that the stale leader steps down.
    sendAnswer(raft, from, { round: 0, match: 0 }, effects)
    return
  }
  raft.leaderRound = Math.max(raft.leaderRound, round)
  checkCommitted(raft, previous)
  const { log } = raft
  if (previous.index > log.last.index || !isInLog(raft, previous)) {
    const index = log.lastIndexWithTerm(previous.index, previous.term)
    const hint = { index, term: log.termAt(index) ?? 0 }
    const conflict = { rejected: previous.index, hint }
    const match = Math.min(raft.comparedIndex, log.durableIndex)
    sendAnswer(raft, from, { round: raft.leaderRound, match, conflict }, effects)
    return
  }
  const blocks = raft.disk === 'ready' ? request.blocks : EMPTY_LIST
  const isNew = takeOver(raft, blocks)
  const last = blocks.at(-1)
  // Trust the log only up to the end of this request, because later entries may differ from the
  // leader's.
  const compared = last === undefined ? previous.index : Math.min(lastIndexOf(last), log.last.index)
  raft.comparedIndex = Math.max(raft.comparedIndex, compared)
  const committed = Math.min(commitIndex, compared)
  if (committed > raft.commitIndex) setCommit(raft, committed, effects)
  // Answer now only if nothing was appended. New entries are acknowledged once they are durable.
  if (!isNew) raft.answerDue = true
}

/**
 * Stops the replica if the leader's entry has a committed index, but a later term than the last
 * committed entry. Terms never decrease, so the check also covers entries that were compacted into
 * the snapshot.
 */
export function checkCommitted({ log, commitIndex }: Raft, { index, term }: LogPosition): void {
  protectCommitted(index > commitIndex || term <= (log.termAt(commitIndex) ?? term))
}

/**
 * Returns whether the log has this entry. Entries before the start of the log always match, because
 * they are committed.
 */
function isInLog({ log }: Raft, { index, term }: LogPosition): boolean {
  return index < log.base.index || log.termAt(index) === term
}

/**
 * Appends the blocks that the log lacks. The log is truncated only from the first conflicting
 * entry, because a delayed request must not remove later entries that match.
 * @returns whether any block was appended
 */
function takeOver(raft: Raft, blocks: readonly EntryBlock[]): boolean {
  const { log } = raft
  let isNew = false
  for (const block of blocks) {
    const last = lastIndexOf(block)
    if (last <= log.base.index || log.termAt(last) === block.term) continue
    if (block.first <= log.last.index) truncateLog(raft, block.first)
    appendBlock(raft, block)
    isNew = true
  }
  return isNew
}

/** Acknowledges the durable entries to the leader, if an answer is due. */
export function answerLeader(raft: Raft, effects: RaftEffect[]): void {
  const { leader, role, log, comparedIndex } = raft
  if (!raft.answerDue || leader === undefined || role !== 'follower') return
  // Wait until the term is durable. Otherwise the replica could restart in an older term, and
  // accept a stale leader's entries.
  if (raft.termWrite > raft.durableWrite) return
  raft.answerDue = false
  const match = Math.min(comparedIndex, log.durableIndex)
  sendAnswer(raft, leader, { round: raft.leaderRound, match }, effects)
}

/**
 * Ends the recovery from lost entries once the durable log again covers everything that the replica
 * may have acknowledged.
 */
export function checkRecovery(raft: Raft): void {
  const { log, recovering } = raft
  if (recovering === undefined) return
  const index = Math.min(log.durableIndex, raft.comparedIndex)
  const durable = { index, term: log.termAt(index) ?? 0 }
  if (!isAsNew(durable, recovering)) return
  raft.recovering = undefined
  // Force a write, because the folder is marked as damaged until a new record clears the mark.
  unsavedOf(raft)
}

function sendAnswer(
  raft: Raft,
  to: Pid,
  answer: Omit<AppendAnswer, 'type' | 'term'>,
  effects: RaftEffect[],
): void {
  const message: AppendAnswer = { type: 'append-answer', term: raft.term, ...answer }
  effects.push({ type: 'send', to, message })
}
