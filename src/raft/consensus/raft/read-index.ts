/**
 * Linearizable reads without a log entry, known as ReadIndex (thesis, section 6.4).
 *
 * The leader records its commit index, and then confirms that it still leads: by a round of
 * heartbeats that a quorum answers, or by its lease. The read may run on any replica that has
 * applied that index.
 *
 * A heartbeat round proves that a quorum had not voted for a later leader when the read began. A
 * follower's `read-request` proves the same for that follower, however late it arrives, because its
 * reads began before it was sent. So if the follower and the leader form a quorum, the leader
 * answers at once.
 */
import type { Pid } from '../../../common/model/pid.ts'
import type { Raft, RaftEffect, ReadTicket } from './raft-state.ts'
import type { ReadAnswer, ReadRequest } from './raft-message.ts'
import { EMPTY_LIST, append } from '../../../common/base/list.ts'
import { quorumOf, sendCommit, sendHeartbeats } from './leadership.ts'
import { voteResult } from './quorum.ts'

/** Queues a local or forwarded read. */
export function addRead({ reads }: Raft, read: ReadTicket): void {
  reads.waiting = append(reads.waiting, read)
}

/**
 * Handles a follower's `read-request`. A replica that is not the leader drops it, and the follower
 * retries.
 */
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

/**
 * Returns whether the leader and one follower form a quorum. Each counts only in the sets in which
 * it is a voter.
 */
function isQuorumWith({ log, pid: leader }: Raft, follower: Pid): boolean {
  return voteResult(log.membership, (pid) => pid === leader || pid === follower) === 'won'
}

/**
 * Returns whether the leader has committed an entry in its own term. Until then, its commit index
 * may be stale.
 */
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

/**
 * Releases confirmed reads, and starts the confirmation of waiting ones. One heartbeat round serves
 * all waiting reads.
 */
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
  // In a group of one, the round is already confirmed, so release the reads now.
  if (raft.followers.size === 0) serveReads(raft, nowMs, effects)
}

/**
 * Sends the leader one `read-request` for all waiting reads, and retries after an election timeout.
 *
 * A replica with a new disk waits until the group has recorded that disk, because the leader may
 * ignore its requests until then.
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
  // A retry keeps the id and the reads, so that a late answer to the first request is still valid.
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

/**
 * Moves the start of the lease to the send time of the latest heartbeat round that a quorum has
 * answered.
 */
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
 * Returns whether the leader's lease is valid. After a heartbeat, voters refuse other candidates
 * for one election timeout. The lease is shorter than that, because their clocks may run faster.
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
