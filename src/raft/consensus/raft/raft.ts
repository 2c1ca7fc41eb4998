/**
 * The Raft step function, which elects a leader, replicates the log, and answers linearizable
 * reads.
 *
 * Source: Ongaro, "Consensus: Bridging Theory and Practice", Stanford 2014 ("thesis"), with the
 * erratum of 2015 on membership changes.
 *
 *     follower ── timeout ──► pre-candidate ── would win ──► candidate ── wins ──► leader
 *        ▲                          │                           │                    │
 *        ├── a leader, a later term, a lost vote ───────────────┘                    │
 *        └── a later term, no quorum, a disk that takes no writes ───────────────────┘
 */
import { checkOrigin } from './check-origin.ts'
import { updateOrigin } from './origin.ts'
import { advanceVersion } from './versions.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Received, Raft, RaftEffect, RaftEvent } from './raft-state.ts'
import type { StepContext } from '../../../common/model/step.ts'
import { addRead, onReadAnswer, onReadRequest, serveReads } from './read-index.ts'
import {
  advanceCommit,
  awaitCommit,
  checkLeadership,
  onAppendAnswer,
  onFetched,
  propose,
  recordIdentity,
  sendDueCommits,
  sendEntries,
  sendHeartbeats,
  stepsDownAtMs,
} from './leadership.ts'
import { answerLeader, checkRecovery, onAppendRequest } from './following.ts'
import { awaitedBy, checkBootstrap, introduce, onIntroduction } from './bootstrap.ts'
import { notePeer, noteSync, probesAtMs, staggerMs } from './pace.ts'
import { becomeFollower, postponeElection } from './roles.ts'
import {
  campaign,
  extendElection,
  onVoteAnswer,
  onVoteRequest,
  shortenElection,
} from './election.ts'
import { advanceChange, onChangeRequest } from './reconfiguration.ts'
import {
  advanceTransfer,
  onTimeoutNow,
  resign,
  startTransfer,
  wouldSpoilTransfer,
} from './transfer.ts'
import { checkExclusion, checkIdentity, onExclusion } from './exclusion.ts'
import { emitWrite, noteWritten, stallsAtMs, syncBeganMs, unsavedOf } from './writes.ts'
import {
  compactFully,
  onSnapshotAnswer,
  onSnapshotPart,
  onSnapshotRead,
  onSnapshotReceived,
  onSnapshotTaken,
  onSnapshotWritten,
} from './snapshots.ts'
import { probeAt } from './progress.ts'

/**
 * Applies one event to a replica. Returns the effects, which the caller must perform in order, and
 * before the next step.
 *
 * The caller must
 *
 * - write in the order of the `write` effects, and report `written` only for what is durable;
 * - step a `timer` event at `nextTimerMs`.
 *
 * Messages may be lost, repeated and reordered.
 *
 * @throws InvariantViolation if the step would break a rule of the algorithm
 */
export function stepRaft(
  raft: Raft,
  event: RaftEvent,
  context: StepContext,
): readonly RaftEffect[] {
  const effects: RaftEffect[] = []
  if (raft.disk === 'failed') return effects
  apply(raft, event, context, effects)
  checkBootstrap(raft)
  checkExclusion(raft)
  if (raft.role === 'leader') {
    advanceCommit(raft, effects)
    advanceChange(raft, context.nowMs, effects)
    advanceVersion(raft, context.nowMs)
    sendEntries(raft, context.nowMs, effects)
    advanceTransfer(raft, context, effects)
  } else {
    answerLeader(raft, effects)
    if (raft.leader === undefined) shortenElection(raft, context)
  }
  serveReads(raft, context.nowMs, effects)
  emitWrite(raft, context.nowMs, effects)
  updateOrigin(raft)
  emitMembership(raft, effects)
  emitStatus(raft, effects)
  return effects
}

function apply(raft: Raft, event: RaftEvent, context: StepContext, effects: RaftEffect[]): void {
  switch (event.type) {
    case 'message':
      if (!checkOrigin(raft, event.from, event.origin ?? [], event.message, context.nowMs, effects))
        return
      raft.versions.set(event.from, event.version ?? 1)
      notePeer(raft, event.from, event.pace, context.nowMs)
      onMessage(raft, event, context, effects)
      return
    case 'heard':
      onHeard(raft, event.pid, context)
      return
    case 'timer':
      onTimer(raft, context, effects)
      return
    case 'propose':
      propose(raft, event.proposals, effects)
      return
    case 'written':
      onWritten(raft, event, context, effects)
      return
    case 'fetched':
      onFetched(raft, event.to, event.blocks, effects)
      return
    case 'snapshot-taken':
      onSnapshotTaken(raft, event, effects)
      return
    case 'compact':
      compactFully(raft, effects)
      return
    case 'snapshot-read':
      onSnapshotRead(raft, event, effects)
      return
    case 'snapshot-written':
      onSnapshotWritten(raft, event, effects)
      return
    case 'snapshot-received':
      onSnapshotReceived(raft, event, effects)
      return
    case 'disk':
      raft.disk = event.state
      if (event.state === 'ready' || raft.role === 'follower') return
      if (raft.role === 'leader') resign(raft, context, effects)
      else becomeFollower(raft, raft.term, undefined, context)
      return
    case 'read':
      addRead(raft, { ticket: event.ticket, lease: event.lease })
      return
    case 'peer-lost':
      onPeerLost(raft, event.pid, context)
      return
    case 'campaign':
      if (raft.role !== 'leader') campaign(raft, context, effects)
      return
    case 'transfer':
      startTransfer(raft, raft.pid, event.to, context.nowMs, effects)
      return
    case 'change':
      onChangeRequest(raft, raft.pid, event.id, event.change, context.nowMs, effects)
  }
}

function onMessage(raft: Raft, event: Received, context: StepContext, effects: RaftEffect[]): void {
  if (!checkIdentity(raft, event, effects)) return
  const { from, identity, message } = event
  if (wouldSpoilTransfer(raft, from, identity)) return
  recordIdentity(raft, from, identity, context.nowMs)
  switch (message.type) {
    case 'introduction':
      onIntroduction(raft, from, identity, message, context, effects)
      return
    case 'exclusion':
      onExclusion(raft, message, context)
      return
    case 'vote-request':
      onVoteRequest(raft, from, message, context, effects)
      return
    case 'vote-answer':
      onVoteAnswer(raft, from, message, context)
      return
    case 'append-request':
      onAppendRequest(raft, from, message, context, effects)
      return
    case 'append-answer':
      onAppendAnswer(raft, from, message, context)
      return
    case 'timeout-now':
      onTimeoutNow(raft, from, message.term, context)
      return
    case 'transfer-request':
      startTransfer(
        raft,
        from,
        message.isNamed === true ? message.to : message.to || undefined,
        context.nowMs,
        effects,
      )
      return
    case 'change-request':
      onChangeRequest(raft, from, message.id, message.change, context.nowMs, effects)
      return
    case 'change-answer':
      effects.push({ ...message, type: 'change-answered' })
      return
    case 'snapshot-part':
      onSnapshotPart(raft, from, message, context, effects)
      return
    case 'snapshot-answer':
      onSnapshotAnswer(raft, from, message, context)
      return
    case 'proposal':
      // Drop the proposal if this replica is no longer the leader. The sender resends it when it
      // learns of the new leader.
      if (raft.role !== 'leader') return
      propose(raft, [message], effects)
      awaitCommit(raft, from, raft.log.last.index)
      return
    case 'read-request':
      onReadRequest(raft, from, message, effects)
      return
    case 'read-answer':
      onReadAnswer(raft, message, effects)
  }
}

function onTimer(raft: Raft, context: StepContext, effects: RaftEffect[]): void {
  const { nowMs } = context
  introduce(raft, context, effects)
  if (raft.role !== 'leader') {
    if (nowMs >= probesAtMs(raft, nowMs)) unsavedOf(raft)
    if (nowMs >= raft.electionAtMs) campaign(raft, context, effects)
    return
  }
  if (nowMs >= stallsAtMs(raft, nowMs)) {
    resign(raft, context, effects)
    return
  }
  checkLeadership(raft, context)
  if (nowMs >= raft.heartbeatAtMs) sendHeartbeats(raft, nowMs, effects)
  else sendDueCommits(raft, nowMs, effects)
}

/**
 * Handles a durable write: measures the sync, and sends the votes and vote requests that waited for
 * it.
 */
function onWritten(
  raft: Raft,
  { number, blockedMs }: Extract<RaftEvent, { readonly type: 'written' }>,
  context: StepContext,
  effects: RaftEffect[],
): void {
  const before = raft.log.durableIndex
  const beganMs = syncBeganMs(raft)
  const isKnown =
    beganMs === Infinity || noteSync(raft, context.nowMs - beganMs, context.nowMs, blockedMs)
  const released = noteWritten(raft, number)
  // After a stall, measure the disk again with an empty write. Without a leader, there may be no
  // other write.
  if (!isKnown && raft.writesInFlight.length === 0) unsavedOf(raft)
  if (raft.log.durableIndex > before) raft.answerDue = true
  checkRecovery(raft)
  // Extend the election, because the votes are only being sent now, and the disk may just have
  // turned out to be slow.
  if (released.length > 0 && raft.leader === undefined) extendElection(raft, context.nowMs)
  for (const { to, message } of released) {
    if (to !== raft.pid) effects.push({ type: 'send', to, message })
    else if (message.type === 'vote-answer') onVoteAnswer(raft, to, message, context)
  }
}

/**
 * Treats the progress of a long message or backlog as a sign of life, so that a slow link does not
 * cause an election. It does not extend the leader's lease, which depends only on heartbeat rounds.
 */
function onHeard(raft: Raft, pid: Pid, context: StepContext): void {
  const progress = raft.followers.get(pid)
  if (progress !== undefined) progress.answeredMs = context.nowMs
  if (raft.role !== 'follower' || raft.leader !== pid) return
  raft.leaderSeenMs = context.nowMs
  postponeElection(raft, context)
}

/**
 * Handles the loss of a peer. A lost follower is probed again, because entries in flight may be
 * lost. A lost leader triggers an early election, unless it may hold a read lease.
 */
function onPeerLost(raft: Raft, pid: Pid, context: StepContext): void {
  raft.foreigners.delete(pid)
  raft.pace.heardMs.delete(pid)
  const progress = raft.followers.get(pid)
  if (progress !== undefined) probeAt(progress, progress.match + 1)
  if (raft.leader !== pid || pid === raft.pid || raft.tuning.leaseClockDrift !== undefined) return
  becomeFollower(raft, raft.term, undefined, context)
  raft.lostLeader = { pid, atMs: context.nowMs }
  // Add a short random delay, because the other followers notice the loss at the same time.
  const delayMs = (raft.tuning.electionTimeoutMs / 10) * context.random()
  raft.electionAtMs = context.nowMs + delayMs + staggerMs(raft, context.nowMs)
}

/** Returns when the caller must step a `timer` event; it changes with every step. */
export function nextTimerMs(raft: Raft, nowMs: number): number {
  if (raft.disk === 'failed') return Infinity
  if (raft.role !== 'leader') {
    return Math.min(
      raft.electionAtMs,
      probesAtMs(raft, nowMs),
      raft.bootstrap?.introduceAtMs ?? Infinity,
    )
  }
  let dueMs = Math.min(raft.heartbeatAtMs, stepsDownAtMs(raft, nowMs))
  for (const { commitDueMs } of raft.followers.values()) dueMs = Math.min(dueMs, commitDueMs)
  return dueMs
}

function emitMembership(raft: Raft, effects: RaftEffect[]): void {
  const { log, commitIndex } = raft
  if (log.membership === raft.membership) return
  // While the latest membership is uncommitted, wait for a commit in this term. A membership that
  // was committed in an earlier term may be long outdated.
  if (log.membershipIndex > commitIndex && log.termAt(commitIndex) !== raft.term) return
  const membership = log.membershipAt(commitIndex)
  if (membership === raft.membership || commitIndex === 0) return
  raft.membership = membership
  effects.push({ type: 'membership', membership })
}

function emitStatus(raft: Raft, effects: RaftEffect[]): void {
  const { status, role, term, leader, isExcluded } = raft
  const { voters, learners } = raft.membership
  const isRecovering = raft.recovering !== undefined
  const awaited = awaitedBy(raft)
  const isSame =
    status.role === role &&
    status.term === term &&
    status.leader === leader &&
    status.isRecovering === isRecovering &&
    status.isExcluded === isExcluded &&
    isSameList(status.awaited, awaited) &&
    isSameList(status.voters, voters) &&
    isSameList(status.learners, learners)
  if (isSame) return
  raft.status = { role, term, leader, isRecovering, isExcluded, awaited, voters, learners }
  effects.push({ type: 'status', status: raft.status })
}

function isSameList(a: readonly Pid[], b: readonly Pid[]): boolean {
  return a === b || `${a}` === `${b}`
}
