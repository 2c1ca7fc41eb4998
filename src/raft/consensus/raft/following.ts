/** What a follower does: takes over the log of its leader, and says what is on its disk. */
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
 * Follows the sender of a request, unless its term is over.
 *
 * @returns whether it leads
 */
export function acceptLeader(raft: Raft, from: Pid, term: Term, context: StepContext): boolean {
  // After a crash, the snapshot can be of a later term than the one that the disk has saved.
  if (term < Math.max(raft.term, raft.log.last.term)) return false
  invariant(term > raft.term || (raft.leader ?? from) === from, 'a term must have only one leader')
  if (term > raft.term || raft.role !== 'follower') becomeFollower(raft, term, from, context)
  setLeader(raft, from)
  raft.leaderSeenMs = context.nowMs
  const { leaseClockDrift, electionTimeoutMs, heartbeatMs } = raft.tuning
  // The last requests of a dead leader can arrive just after its other connection has closed.
  if (raft.lostLeader !== undefined && context.nowMs >= raft.lostLeader.atMs + heartbeatMs) {
    raft.lostLeader = undefined
  }
  // The follower may learn of a later term and forget a leader that still relies on its lease.
  if (leaseClockDrift !== undefined) raft.voteAtMs = context.nowMs + electionTimeoutMs
  postponeElection(raft, context)
  return true
}

/** Appends the entries of the leader, if the entry before them is the same (thesis, 3.5). */
export function onAppendRequest(
  raft: Raft,
  from: Pid,
  request: AppendRequest,
  context: StepContext,
  effects: RaftEffect[],
): void {
  const { term, round, previous, commitIndex } = request
  if (!acceptLeader(raft, from, term, context)) {
    // The answer tells a former leader that its term is over.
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
  // Entries after those of this request may differ from the leader's log.
  const compared = last === undefined ? previous.index : Math.min(lastIndexOf(last), log.last.index)
  raft.comparedIndex = Math.max(raft.comparedIndex, compared)
  const committed = Math.min(commitIndex, compared)
  if (committed > raft.commitIndex) setCommit(raft, committed, effects)
  // New entries are acknowledged when they are on the disk.
  if (!isNew) raft.answerDue = true
}

/**
 * Stops the replica if an entry of the leader cannot be one of the committed ones. Terms never
 * decrease, so this also holds for entries that only the snapshot has.
 */
export function checkCommitted({ log, commitIndex }: Raft, { index, term }: LogPosition): void {
  protectCommitted(index > commitIndex || term <= (log.termAt(commitIndex) ?? term))
}

/** Entries before the base are committed: they are the same in every log. */
function isInLog({ log }: Raft, { index, term }: LogPosition): boolean {
  return index < log.base.index || log.termAt(index) === term
}

/**
 * Appends the blocks that the log lacks. Entries behind the first difference are removed, and only
 * those: an older request may come late, and what it contains is in the log.
 *
 * @returns whether there was one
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

/** Reports to the leader what is on the disk, if that is due. */
export function answerLeader(raft: Raft, effects: RaftEffect[]): void {
  const { leader, role, log, comparedIndex } = raft
  if (!raft.answerDue || leader === undefined || role !== 'follower') return
  // A replica that forgets the term could take the entries of a former leader afterwards.
  if (raft.termWrite > raft.durableWrite) return
  raft.answerDue = false
  const match = Math.min(comparedIndex, log.durableIndex)
  sendAnswer(raft, leader, { round: raft.leaderRound, match }, effects)
}

/** Ends the recovery once the log has what it may have acknowledged before it lost entries. */
export function checkRecovery(raft: Raft): void {
  const { log, recovering } = raft
  if (recovering === undefined) return
  const index = Math.min(log.durableIndex, raft.comparedIndex)
  const durable = { index, term: log.termAt(index) ?? 0 }
  if (!isAsNew(durable, recovering)) return
  raft.recovering = undefined
  // The folder counts as damaged until a record says otherwise.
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
