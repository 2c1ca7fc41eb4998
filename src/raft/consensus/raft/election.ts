/** Leader election with pre-vote (thesis, sections 3.4 and 9.6). */
import type { Pid } from '../../../common/model/pid.ts'
import type { PeerPace, Raft, RaftEffect } from './raft-state.ts'
import type { StepContext } from '../../../common/model/step.ts'
import type { VoteAnswer, VoteRequest } from './raft-message.ts'
import { becomeFollower, enterTerm, leaderTimeoutMs, postponeElection, setLeader } from './roles.ts'
import { isAsNew } from './raft-log.ts'
import { isVoter, replicasOf } from './membership.ts'
import { lead } from './leadership.ts'
import { electionSlackMs, staggerMs } from './pace.ts'
import { promise, saveTerm, stallsAtMs } from './writes.ts'
import { voteResult } from './quorum.ts'

/** Starts an election, unless the replica may not lead or is still writing a vote. */
export function campaign(raft: Raft, context: StepContext, effects: RaftEffect[]): void {
  postponeElection(raft, context)
  if (!mayLead(raft, context.nowMs) || awaitsOwnVote(raft)) return
  if (raft.tuning.preVote) askForVotes(raft, context, effects)
  else standForElection(raft, false)
}

/**
 * Returns whether to skip a campaign because a vote is still being written, and a new term would
 * only queue behind it. The target of a leadership transfer does not wait if its disk has been
 * fast, because another replica would win meanwhile.
 */
function awaitsOwnVote({ promises, pace }: Raft): boolean {
  for (let position = 0; position < promises.length; position++) {
    const message = promises.at(position)?.message
    if (message?.type === 'vote-request' && message.isTransfer) return pace.slowSyncs > 0
  }
  return promises.length > 0
}

/**
 * Starts an election for a leadership transfer. It skips the pre-vote, and voters respond even
 * though they still have a leader.
 */
export function campaignAtOnce(raft: Raft, context: StepContext): void {
  postponeElection(raft, context)
  if (mayLead(raft, context.nowMs)) standForElection(raft, true)
}

/**
 * Returns whether this replica may lead. Among other things, it needs a complete log and a writable
 * disk.
 */
function mayLead(raft: Raft, nowMs: number): boolean {
  const { recovering, isExcluded } = raft
  if (recovering !== undefined || isExcluded || !hasDisk(raft, nowMs)) return false
  const { log, pid, commitIndex } = raft
  // A removed voter may campaign until its removal is committed, because it may be the only one
  // with the latest entries. Its own vote does not count (thesis, section 4.2.2).
  return isVoter(log.membership, pid) || isVoter(log.committedVoters(commitIndex), pid)
}

function hasDisk(raft: Raft, nowMs: number): boolean {
  return raft.disk === 'ready' && nowMs < stallsAtMs(raft, nowMs)
}

/**
 * Returns the problem, if any, that keeps this replica from voting or being elected. Other replicas
 * show it in their error messages.
 */
export function hindranceOf(raft: Raft, nowMs: number): PeerPace['hindrance'] {
  if (raft.isExcluded) return 'excluded'
  if (!hasDisk(raft, nowMs)) return raft.disk === 'ready' ? 'disk-stalled' : 'disk-full'
  return raft.recovering === undefined ? undefined : 'recovering'
}

/** Extends the timeout of the current election by the time that slow disks and links need. */
export function extendElection(raft: Raft, nowMs: number): void {
  const neededMs = electionSlackMs(raft, nowMs)
  if (neededMs === 0) return
  raft.electionAtMs = Math.max(raft.electionAtMs, nowMs + neededMs + staggerMs(raft, nowMs))
}

/**
 * Brings the next election forward if its timeout allowed for slow disks that have since recovered,
 * or that the quorum no longer needs.
 */
export function shortenElection(raft: Raft, { nowMs, random }: StepContext): void {
  const { electionTimeoutMs } = raft.tuning
  const fromMs = nowMs + electionSlackMs(raft, nowMs) + staggerMs(raft, nowMs)
  if (raft.electionAtMs <= fromMs + 2 * electionTimeoutMs) return
  raft.electionAtMs = fromMs + (electionTimeoutMs / 2) * (1 + random())
}

/**
 * Starts a pre-vote, which asks for votes without incrementing the term. A replica that was
 * partitioned therefore does not depose the leader when it returns (thesis, section 9.6).
 */
function askForVotes(raft: Raft, context: StepContext, effects: RaftEffect[]): void {
  const { pid, term, log } = raft
  raft.role = 'pre-candidate'
  raft.pace.askedMs = context.nowMs
  setLeader(raft, undefined)
  raft.votes.clear()
  // Retry early if the leader was just lost, because a voter that has not yet noticed the loss
  // ignores the request.
  retrySoon(raft, context)
  for (const to of replicasOf(log.membership)) {
    if (to === pid || !isVoter(log.membership, to)) continue
    const asked = { preVote: true, term: term + 1, last: log.last, isTransfer: false }
    effects.push({ type: 'send', to, message: { type: 'vote-request', ...asked } })
  }
  countVote(raft, pid, true, context)
}

/**
 * Increments the term and votes for itself. The vote requests are sent, and its own vote is
 * counted, only once that is durable.
 */
function standForElection(raft: Raft, isTransfer: boolean): void {
  const { pid, log } = raft
  raft.role = 'candidate'
  setLeader(raft, undefined)
  raft.votes.clear()
  enterTerm(raft, raft.term + 1, pid)
  const { term } = raft
  const { last } = log
  const request = { type: 'vote-request', preVote: false, term, last, isTransfer } as const
  const ownVote = {
    type: 'vote-answer',
    preVote: false,
    election: term,
    term,
    granted: true,
  } as const
  for (const to of replicasOf(log.membership)) {
    if (isVoter(log.membership, to)) promise(raft, to, to === pid ? ownVote : request)
  }
}

/**
 * Handles a vote request. A replica votes once per term, and only for a candidate whose log is at
 * least as up-to-date as its own, so the winner has every committed entry (thesis, section 3.6.1).
 */
export function onVoteRequest(
  raft: Raft,
  from: Pid,
  { preVote, term, last, isTransfer }: VoteRequest,
  context: StepContext,
  effects: RaftEffect[],
): void {
  // Except in a leadership transfer, ignore the request while a leader may be active, so that the
  // candidate cannot depose it (thesis, section 4.2.3).
  const isEarly = hasPresentLeader(raft, context.nowMs) || context.nowMs < raft.voteAtMs
  if (isEarly && !isTransfer) return
  if (!preVote && term > raft.term) becomeFollower(raft, term, undefined, context)
  const isFree = raft.votedFor === undefined && raft.leader === undefined
  const isOpen = preVote
    ? term > raft.term
    : term === raft.term && (isFree || raft.votedFor === from)
  const isNew = isAsNew(last, raft.recovering ?? last) && isAsNew(last, raft.log.last)
  // Refuse the vote if the disk cannot persist it, because the answer would never be sent. Also
  // refuse if this disk is excluded: it may have lost entries, and a candidate that does not know
  // of the exclusion would count the vote.
  const granted = isOpen && isNew && !raft.isExcluded && hasDisk(raft, context.nowMs)
  const answer: VoteAnswer = {
    type: 'vote-answer',
    preVote,
    election: term,
    term: raft.term,
    granted,
  }
  if (!granted || preVote) {
    effects.push({ type: 'send', to: from, message: answer })
    return
  }
  raft.votedFor = from
  saveTerm(raft)
  promise(raft, from, answer)
  postponeElection(raft, context)
}

function hasPresentLeader(raft: Raft, nowMs: number): boolean {
  if (!raft.tuning.checkQuorum || raft.leader === undefined) return false
  return raft.role === 'leader' || nowMs < raft.leaderSeenMs + leaderTimeoutMs(raft)
}

/** Counts a vote if it belongs to the current election. */
export function onVoteAnswer(
  raft: Raft,
  from: Pid,
  { preVote, election, term, granted }: VoteAnswer,
  context: StepContext,
): void {
  if (term > raft.term) {
    becomeFollower(raft, term, undefined, context)
    return
  }
  const isPresent = preVote
    ? raft.role === 'pre-candidate' && election === raft.term + 1
    : raft.role === 'candidate' && election === raft.term
  if (isPresent) countVote(raft, from, granted, context)
}

function countVote(raft: Raft, from: Pid, granted: boolean, context: StepContext): void {
  if (!raft.votes.has(from)) raft.votes.set(from, granted)
  const result = voteResult(raft.log.membership, (pid) => raft.votes.get(pid))
  if (result === 'pending') {
    if (raft.role === 'candidate' && isSplit(raft)) retrySoon(raft, context)
  } else if (result === 'lost') becomeFollower(raft, raft.term, undefined, context)
  else if (raft.role === 'pre-candidate') {
    standForElection(raft, false)
    // Restore the full election timeout, because real votes must wait for disk writes.
    if (raft.lostLeader !== undefined) postponeElection(raft, context)
    extendElection(raft, context.nowMs)
  } else lead(raft, context)
}

/** Returns whether only the vote of the lost leader could still decide the election. */
function isSplit({ log, votes, lostLeader }: Raft): boolean {
  const voteOf = (pid: Pid): boolean | undefined =>
    votes.get(pid) ?? (pid === lostLeader?.pid ? false : undefined)
  return voteResult(log.membership, voteOf) === 'lost'
}

/**
 * Schedules an early retry of the election, if the leader was lost only recently. All followers
 * notice a dead leader at the same time, so their campaigns often collide.
 */
function retrySoon(raft: Raft, { nowMs, random }: StepContext): void {
  const { electionTimeoutMs } = raft.tuning
  const untilMs =
    (raft.lostLeader?.atMs ?? -Infinity) + electionTimeoutMs + electionSlackMs(raft, nowMs)
  if (nowMs >= untilMs) return
  const delayMs = (electionTimeoutMs / 10) * (0.5 + 2 * random())
  raft.electionAtMs = nowMs + delayMs + staggerMs(raft, nowMs)
}
