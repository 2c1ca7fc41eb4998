/**
 * Leadership transfer (thesis, section 3.10).
 *
 * The leader holds new proposals, and sends `timeout-now` once the target has every entry. The
 * target campaigns at once, and the others vote even though they have a leader.
 *
 * After `timeout-now`, the old leader serves no lease reads, because the target may win before the
 * old leader learns of it.
 */
import type { Pid } from '../../../common/model/pid.ts'
import type { Raft, RaftEffect, Transfer } from './raft-state.ts'
import type { StepContext } from '../../../common/model/step.ts'
import type { Term } from './raft-log.ts'
import { becomeFollower } from './roles.ts'
import { campaignAtOnce } from './election.ts'
import { type ReplicaIdentity, withIncarnation } from './identity.ts'
import { appendHeld, sendEntries } from './leadership.ts'
import { peerSyncMs, slackMs } from './pace.ts'

/**
 * How many election timeouts to hold proposals for a target that was sent `timeout-now`. A new
 * entry would cost the target the election, but after two timeouts the senders retry their
 * proposals.
 */
const LATE_TIMEOUTS = 1.75

/**
 * Begins a leadership transfer to `to`, or by default to the responsive voter with the most
 * entries. A follower forwards its own request to the leader.
 */
export function startTransfer(
  raft: Raft,
  from: Pid,
  to: Pid | undefined,
  nowMs: number,
  effects: RaftEffect[],
): void {
  const { pid, leader, role, tuning } = raft
  if (role !== 'leader') {
    // Forward only this replica's own request, so that a request is never forwarded twice.
    if (from === pid && leader !== undefined && leader !== to) {
      const message = { type: 'transfer-request', to: to ?? 0 } as const
      effects.push({
        type: 'send',
        to: leader,
        message: to === 0 ? { ...message, isNamed: true } : message,
      })
    }
    return
  }
  const target = to ?? bestFollower(raft, nowMs)
  if (target === undefined || raft.transfer !== undefined) return
  if (target === pid || !raft.log.membership.voters.includes(target)) return
  appendHeld(raft)
  const untilMs = nowMs + tuning.electionTimeoutMs + slackMs(raft, nowMs)
  raft.transfer = {
    to: target,
    index: raft.log.last.index,
    sinceMs: nowMs,
    answeredMs: nowMs,
    untilMs,
    isSent: false,
    isOverdue: false,
  }
}

/** Returns the voter that can lead soonest, apart from the `excluded` ones. */
export function bestFollower(
  raft: Raft,
  nowMs: number,
  excluded?: ReadonlySet<Pid>,
): Pid | undefined {
  const { log, followers, tuning } = raft
  const able = log.membership.voters.flatMap((pid) => {
    const progress = excluded?.has(pid) === true ? undefined : followers.get(pid)
    const isPresent = nowMs < (progress?.answeredMs ?? -Infinity) + tuning.electionTimeoutMs
    return progress === undefined || !isPresent ? [] : [{ pid, match: progress.match }]
  })
  return able.sort(
    (a, b) => b.match - a.match || peerSyncMs(raft, a.pid, nowMs) - peerSyncMs(raft, b.pid, nowMs),
  )[0]?.pid
}

/**
 * Sends `timeout-now` once the target has every entry, and abandons the transfer after a timeout.
 */
export function advanceTransfer(raft: Raft, context: StepContext, effects: RaftEffect[]): void {
  const { log, pid, transfer, followers, term } = raft
  const { membership, membershipIndex } = log
  const isRemoved = membership.outgoing.length === 0 && !membership.voters.includes(pid)
  const mustLeave = isRemoved && membershipIndex <= raft.commitIndex
  if (transfer === undefined) {
    if (mustLeave) leave(raft, context, effects)
    else releaseHeld(raft, context.nowMs, effects)
    return
  }
  if (context.nowMs >= transfer.untilMs) {
    raft.transfer = undefined
    if (mustLeave) return becomeFollower(raft, term, undefined, context)
    if (transfer.isSent && raft.held !== undefined)
      raft.held.untilMs = transfer.sinceMs + LATE_TIMEOUTS * raft.tuning.electionTimeoutMs
    return releaseHeld(raft, context.nowMs, effects)
  }
  noteDelay(raft, transfer, context.nowMs)
  if (transfer.isOverdue) return releaseHeld(raft, context.nowMs, effects)
  const match = followers.get(transfer.to)?.match ?? 0
  if (transfer.isSent || match < log.last.index) return
  transfer.isSent = true
  raft.hasHandedOver = true
  effects.push({ type: 'send', to: transfer.to, message: { type: 'timeout-now', term } })
  if (mustLeave) becomeFollower(raft, term, undefined, context)
}

/**
 * Decides whether the target is overdue. A slow disk does not excuse silence, because a follower
 * that has saved the term answers heartbeats without waiting for its disk.
 */
function noteDelay(raft: Raft, transfer: Transfer, nowMs: number): void {
  const { to, sinceMs, isSent, isOverdue: wasOverdue } = transfer
  const { electionTimeoutMs } = raft.tuning
  const { match = 0, answeredMs = 0 } = raft.followers.get(to) ?? {}
  const waitMs = (isSent ? LATE_TIMEOUTS : 1) * electionTimeoutMs + slackMs(raft, nowMs, 0)
  if (!isSent) transfer.answeredMs = Math.max(answeredMs, sinceMs)
  const writeMs = electionTimeoutMs + slackMs(raft, nowMs, raft.pace.peers.get(to)?.syncMs ?? 0)
  const isStuck = match < transfer.index && nowMs >= sinceMs + writeMs
  transfer.isOverdue = isStuck || (match > 0 && nowMs >= transfer.answeredMs + waitMs)
  if (!wasOverdue || transfer.isOverdue || isSent) return
  // The target has recovered, so extend the deadline: it must also write the proposals that were
  // appended meanwhile.
  const untilMs = sinceMs + electionTimeoutMs + 2 * slackMs(raft, nowMs)
  transfer.untilMs = Math.max(transfer.untilMs, untilMs)
}

function releaseHeld(raft: Raft, nowMs: number, effects: RaftEffect[]): void {
  if (raft.held === undefined || nowMs < raft.held.untilMs) return
  appendHeld(raft)
  sendEntries(raft, nowMs, effects)
}

/**
 * Returns whether the leader must drop a restarted replica's message during a leadership transfer.
 * Recording the new incarnation would append an entry that the target lacks, so the target would
 * lose its election.
 */
export function wouldSpoilTransfer(raft: Raft, from: Pid, identity: ReplicaIdentity): boolean {
  if (raft.transfer?.isSent !== true || raft.transfer.to === from) return false
  return withIncarnation(raft.log.membership, from, identity) !== undefined
}

/**
 * Transfers the leadership or steps down, once the leader's own removal is committed (thesis,
 * section 4.2.2).
 */
function leave(raft: Raft, context: StepContext, effects: RaftEffect[]): void {
  startTransfer(raft, raft.pid, undefined, context.nowMs, effects)
  if (raft.transfer === undefined) becomeFollower(raft, raft.term, undefined, context)
  else advanceTransfer(raft, context, effects)
}

/**
 * Steps down because the leader's disk accepts no writes. The best follower gets `timeout-now`, so
 * that the group need not wait for an election timeout.
 */
export function resign(raft: Raft, context: StepContext, effects: RaftEffect[]): void {
  const { term } = raft
  const to = bestFollower(raft, context.nowMs)
  if (to !== undefined) effects.push({ type: 'send', to, message: { type: 'timeout-now', term } })
  becomeFollower(raft, term, undefined, context)
}

/** Starts an election at once, if the request comes from the leader of the current term. */
export function onTimeoutNow(raft: Raft, from: Pid, term: Term, context: StepContext): void {
  if (term === raft.term && raft.leader === from) campaignAtOnce(raft, context)
}
