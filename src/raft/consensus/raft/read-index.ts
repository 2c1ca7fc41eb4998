/**
 * Linearizable reads without an entry in the log (thesis, section 6.4).
 *
 * The leader notes its commit index, and then makes sure that it still leads: by a round of
 * heartbeats that a quorum answers, or by its lease. The read may run where that index is applied.
 *
 * A round shows that a quorum had voted for no later leader when the read began. The request of a
 * follower shows the same of that follower, however late it arrives, because its reads began before
 * it was sent. So where the follower and the leader are a quorum, the leader answers at once.
 */
import type { Pid } from '../../../common/model/pid.ts'
import type { Raft, RaftEffect, ReadTicket } from './raft-state.ts'
import type { ReadAnswer, ReadRequest } from './raft-message.ts'
import { EMPTY_LIST, append } from '../../../common/base/list.ts'
import { quorumOf, sendCommit, sendHeartbeats } from './leadership.ts'
import { voteResult } from './quorum.ts'

/** Adds a read of this replica, or of another one. */
export function addRead({ reads }: Raft, read: ReadTicket): void {
  reads.waiting = append(reads.waiting, read)
}

/** Takes a read of a follower. Where this replica does not lead, the follower will ask again. */
export function onReadRequest(
  raft: Raft,
  from: Pid,
  { id, lease, term }: ReadRequest,
  effects: RaftEffect[],
): void {
  if (raft.role !== 'leader') return
  const read = { from, id, lease }
  const isConfirmed = term === raft.term && isQuorumWith(raft, from)
  if (isConfirmed && hasCommittedInTerm(raft)) release(raft, [read], raft.commitIndex, effects)
  else addRead(raft, read)
}

/** Returns whether the leader and one follower are a quorum. Each counts only where it votes. */
function isQuorumWith({ log, pid: leader }: Raft, follower: Pid): boolean {
  return voteResult(log.membership, (pid) => pid === leader || pid === follower) === 'won'
}

/** Returns whether a leader has committed an entry of its own. Until then its index may be behind. */
function hasCommittedInTerm({ log, commitIndex, term }: Raft): boolean {
  return log.termAt(commitIndex) === term
}

/** Releases the reads that were forwarded to the leader. */
export function onReadAnswer(raft: Raft, { id, index }: ReadAnswer, effects: RaftEffect[]) {
  const { reads } = raft
  if (id !== reads.requestId) return
  release(raft, reads.inFlight, index, effects)
  reads.inFlight = EMPTY_LIST
}

/** Moves reads on. One round serves all reads that wait for it. */
export function serveReads(raft: Raft, nowMs: number, effects: RaftEffect[]): void {
  const { reads, role } = raft
  if (role !== 'leader') {
    forwardReads(raft, nowMs, effects)
    return
  }
  noteLease(raft)
  if (quorumOf(raft, raft.round, ({ round }) => round) >= reads.round) {
    release(raft, reads.inFlight, reads.index, effects)
    reads.inFlight = EMPTY_LIST
  }
  if (reads.waiting.length === 0 || reads.inFlight.length > 0 || !hasCommittedInTerm(raft)) return
  if (hasLease(raft, nowMs)) {
    const served = reads.waiting.filter(({ lease }) => lease)
    reads.waiting = reads.waiting.filter(({ lease }) => !lease)
    release(raft, served, raft.commitIndex, effects)
    if (reads.waiting.length === 0) return
  }
  reads.inFlight = reads.waiting
  reads.waiting = EMPTY_LIST
  reads.index = raft.commitIndex
  sendHeartbeats(raft, nowMs, effects)
  reads.round = raft.round
  // A group of one has answered.
  if (raft.followers.size === 0) serveReads(raft, nowMs, effects)
}

/**
 * Asks the leader for an index, once for all reads that wait, and again where no answer comes.
 *
 * A new disk waits until the group has recorded it: until then the leader may ignore what it asks.
 */
function forwardReads(raft: Raft, nowMs: number, effects: RaftEffect[]): void {
  const { reads, leader, tuning } = raft
  if (leader === undefined || !isRecorded(raft)) return
  if (reads.inFlight.length === 0) {
    if (reads.waiting.length === 0) return
    reads.inFlight = reads.waiting
    reads.waiting = EMPTY_LIST
    reads.requestId++
  } else if (nowMs < reads.requestedMs + tuning.electionTimeoutMs) return
  // A repetition has the same id and the same reads, so that a late answer still counts.
  reads.requestedMs = nowMs
  const lease = reads.inFlight.every((read) => read.lease)
  const request = { type: 'read-request', id: reads.requestId, lease, term: raft.term } as const
  effects.push({ type: 'send', to: leader, message: request })
}

function isRecorded({ pid, identity, log }: Raft): boolean {
  const { identities } = log.membership
  if (identities.size === 0) return log.last.index > 0
  return identities.get(pid)?.replicaId === identity.replicaId
}

/** The lease begins when the latest round was sent that a quorum has answered. */
function noteLease(raft: Raft): void {
  const { roundsSent } = raft
  if (roundsSent.length === 0) return
  const answered = quorumOf(raft, raft.round, ({ round }) => round)
  for (let next = roundsSent.at(0); next !== undefined && next.round <= answered;) {
    raft.leaseFromMs = next.sentMs
    roundsSent.shift()
    next = roundsSent.at(0)
  }
}

/**
 * Voters vote for no other candidate for an election timeout after a heartbeat. The leader counts
 * less than that by its own clock, because theirs may be faster.
 */
function hasLease({ tuning, leaseFromMs, hasHandedOver }: Raft, nowMs: number): boolean {
  const { leaseClockDrift, electionTimeoutMs } = tuning
  if (leaseClockDrift === undefined || hasHandedOver) return false
  return nowMs < leaseFromMs + electionTimeoutMs * (1 - leaseClockDrift)
}

function release(
  raft: Raft,
  reads: readonly ReadTicket[],
  index: number,
  effects: RaftEffect[],
): void {
  for (const read of reads) {
    if ('ticket' in read) effects.push({ type: 'readable', ticket: read.ticket, index })
    else {
      sendCommit(raft, read.from, index, effects)
      const answer = { type: 'read-answer', id: read.id, index } as const
      effects.push({ type: 'send', to: read.from, message: answer })
    }
  }
}
