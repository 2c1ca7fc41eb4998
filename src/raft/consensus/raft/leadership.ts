/**
 * The leader's side of log replication: sends entries, and commits those that are durable on a
 * quorum.
 */
import { invariant } from './invariant.ts'
import type { AppendAnswer, Conflict } from './raft-message.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Progress } from './progress.ts'
import type { Proposal, ProposalRefusal, Raft, RaftEffect } from './raft-state.ts'
import type { StepContext } from '../../../common/model/step.ts'
import { ENTRY_KIND, encodeEntries, visitEntries } from '../log/entries.ts'
import { appendBlock, stallsAtMs } from './writes.ts'
import { becomeFollower, setCommit, setLeader } from './roles.ts'
import { countMatch, countSent, createProgress, probeAt, startReplicating } from './progress.ts'
import { type EntryBlock, type Index, lastIndexOf } from './raft-log.ts'
import { membershipBlock } from '../log/block.ts'
import { peersMs } from './pace.ts'
import { quorumValue } from './quorum.ts'
import { checkTransfer, lacksEntries, sendSnapshot } from './snapshots.ts'
import { type Membership, replicasOf } from './membership.ts'
import { type ReplicaIdentity, withIncarnation } from './identity.ts'

/**
 * Maximum size of a block that may use the reserve of an overloaded leader. Housekeeping commands,
 * such as lease renewals, are recognized by being this small.
 */
const UPKEEP_BLOCK_BYTES = 1024
/**
 * Maximum size of a probe that is resent at every heartbeat. Copies of a larger probe would
 * saturate a slow link.
 */
const REPEATED_PROBE_BYTES = 2 * 1024
const EMPTY_ENTRY = encodeEntries([{ kind: ENTRY_KIND.empty, payload: new Uint8Array() }])

/** Becomes the leader and appends a no-op entry, whose commit also commits all earlier entries. */
export function lead(raft: Raft, { nowMs }: StepContext): void {
  const { log, pid, identity } = raft
  raft.role = 'leader'
  setLeader(raft, pid)
  raft.round = 0
  raft.roundsSent.drain()
  raft.leaseFromMs = -Infinity
  raft.reads.round = 0
  raft.uncommitted.drain()
  raft.uncommittedBytes = 0
  raft.heartbeatAtMs = nowMs + raft.tuning.heartbeatMs
  raft.hasHandedOver = false
  for (const other of replicasOf(log.membership)) createFollower(raft, other, nowMs)
  appendProposal(raft, { count: 1, bytes: EMPTY_ENTRY })
  recordIdentity(raft, pid, identity, nowMs)
}

/** Resets the leader's view of a follower, so that probing finds where their logs match. */
export function createFollower(raft: Raft, pid: Pid, nowMs: number): void {
  const { log, followers } = raft
  if (pid === raft.pid) return
  followers.set(pid, createProgress(log.last.index + 1, nowMs, raft.round))
}

function appendProposal(raft: Raft, { count, bytes }: Proposal): void {
  invariant(count > 0 && visitEntries(bytes) === count, 'every log entry must be decodable')
  appendOwn(raft, { term: raft.term, first: raft.log.last.index + 1, count, bytes })
}

/** Appends a block to the leader's log. It is sent to the followers at the end of the step. */
function appendOwn(raft: Raft, block: EntryBlock): void {
  appendBlock(raft, block)
  raft.uncommitted.push({ last: raft.log.last.index, bytes: block.bytes.length })
  raft.uncommittedBytes += block.bytes.length
}

/**
 * If this is the leader, records a replica's new incarnation in the log. It also probes that
 * follower again, because a restart may have lost entries.
 */
export function recordIdentity(
  raft: Raft,
  pid: Pid,
  identity: ReplicaIdentity,
  nowMs: number,
): void {
  if (raft.role !== 'leader') return
  const next = withIncarnation(raft.log.membership, pid, identity)
  if (next === undefined) return
  createFollower(raft, pid, nowMs)
  appendMembership(raft, next, nowMs)
}

/**
 * Appends a membership entry, which takes effect at once. Removed replicas still receive this
 * entry.
 */
export function appendMembership(raft: Raft, membership: Membership, nowMs: number): void {
  const { log, term, followers } = raft
  for (const pid of replicasOf(membership)) {
    if (!followers.has(pid)) createFollower(raft, pid, nowMs)
  }
  appendOwn(raft, membershipBlock(term, log.last.index + 1, membership))
}

/**
 * Appends proposals, holds them during a leadership transfer, or forwards them to the leader.
 * Refuses them if there is no leader, or if this leader is overloaded.
 */
export function propose(raft: Raft, proposals: readonly Proposal[], effects: RaftEffect[]): void {
  const refuse = (reason: ProposalRefusal): void => {
    effects.push({ type: 'refused', proposals, reason })
  }
  if (raft.leader === undefined) return refuse('no-leader')
  if (raft.role !== 'leader') {
    for (const { count, bytes } of proposals) {
      effects.push({ type: 'send', to: raft.leader, message: { type: 'proposal', count, bytes } })
    }
    return
  }
  const { uncommittedBytesMax, upkeepBytesMax } = raft.tuning
  const isHolding = raft.transfer?.isOverdue === false
  if (!isHolding) appendHeld(raft)
  const excess = raft.uncommittedBytes + (raft.held?.bytes ?? 0) - uncommittedBytesMax
  const isTaken = ({ bytes }: Proposal): boolean =>
    excess <= 0 || (bytes.length <= UPKEEP_BLOCK_BYTES && excess <= upkeepBytesMax)
  for (const proposal of proposals) {
    if (!isTaken(proposal))
      effects.push({ type: 'refused', proposals: [proposal], reason: 'overloaded' })
    else if (!isHolding) appendProposal(raft, proposal)
    else {
      raft.held ??= { proposals: [], bytes: 0, untilMs: -Infinity }
      raft.held.proposals.push(proposal)
      raft.held.bytes += proposal.bytes.length
    }
  }
}

/** Appends the proposals that were held during a leadership transfer. */
export function appendHeld(raft: Raft): void {
  if (raft.held === undefined) return
  for (const proposal of raft.held.proposals) appendProposal(raft, proposal)
  raft.held = undefined
}

/**
 * Steps down if no quorum answers (thesis, section 6.2), or if the leader's own disk has stalled.
 */
export function checkLeadership(raft: Raft, context: StepContext): void {
  const { nowMs } = context
  if (nowMs < stepsDownAtMs(raft, nowMs)) return
  becomeFollower(raft, raft.term, undefined, context)
}

/** Returns when the leader will step down, unless answers arrive or its disk catches up. */
export function stepsDownAtMs(raft: Raft, nowMs: number): number {
  const { checkQuorum, electionTimeoutMs } = raft.tuning
  if (!checkQuorum) return stallsAtMs(raft, nowMs)
  const quorumMs = quorumOf(raft, nowMs, ({ answeredMs }) => answeredMs)
  const quorumTimeoutMs = electionTimeoutMs + peersMs(raft, 'roundTripMs', nowMs)
  return Math.min(stallsAtMs(raft, nowMs), quorumMs + quorumTimeoutMs)
}

/** Returns the highest value that a quorum has reached. `own` is the leader's value. */
export function quorumOf(raft: Raft, own: number, valueOf: (progress: Progress) => number): number {
  return quorumValue(raft.log.membership, (pid) => {
    if (pid === raft.pid) return own
    const progress = raft.followers.get(pid)
    return progress === undefined ? 0 : valueOf(progress)
  })
}

/** Sends a new round of heartbeats. Answers from a quorum confirm that there is no later leader. */
export function sendHeartbeats(raft: Raft, nowMs: number, effects: RaftEffect[]): void {
  raft.round++
  raft.roundsSent.push({ round: raft.round, sentMs: nowMs })
  raft.heartbeatAtMs = nowMs + raft.tuning.heartbeatMs
  for (const [to, progress] of raft.followers) {
    sendRequest(raft, to, progress, [], effects)
    // Allow a small probe to be resent, because the probe or its answer may have been lost. For a
    // larger probe, the answer to this heartbeat is enough.
    if (progress.probedBytes <= REPEATED_PROBE_BYTES) progress.isProbed = false
  }
}

/** Sends each follower what it lacks: entries or a snapshot, and the commit index. */
export function sendEntries(raft: Raft, nowMs: number, effects: RaftEffect[]): void {
  for (const [to, progress] of raft.followers) {
    if (progress.state === 'snapshot' || lacksEntries(raft, progress)) {
      sendSnapshot(raft, to, progress, nowMs, effects)
    } else {
      while (sendNext(raft, to, progress, nowMs, effects)) continue
    }
  }
}

/**
 * Sends a follower its next append request, if flow control allows it.
 * @returns whether another request may follow at once
 */
function sendNext(
  raft: Raft,
  to: Pid,
  progress: Progress,
  nowMs: number,
  effects: RaftEffect[],
): boolean {
  const { log, tuning } = raft
  if (progress.isProbed) return false
  const isFull = progress.inFlightBytes >= tuning.inFlightBytesMax
  if (progress.next > log.last.index || progress.isFetching || isFull) {
    if (progress.state === 'replicate' && isCommitDue(raft, progress, nowMs)) {
      sendRequest(raft, to, progress, [], effects)
    }
    return false
  }
  const blocks = log.blocksFrom(progress.next, tuning.appendBytesMax)
  if (blocks === undefined) {
    progress.isFetching = true
    effects.push({ type: 'fetch', to, from: progress.next, bytesMax: tuning.appendBytesMax })
    return false
  }
  sendBlocks(raft, to, progress, blocks, effects)
  return progress.state === 'replicate'
}

/** Returns whether to send a follower the commit index now, in a request without entries. */
function isCommitDue({ commitIndex, tuning }: Raft, progress: Progress, nowMs: number): boolean {
  if (progress.commitSent >= commitIndex) return false
  if (progress.commitSent < progress.awaited) return true
  progress.commitDueMs = Math.min(progress.commitDueMs, nowMs + tuning.commitDelayMs)
  return nowMs >= progress.commitDueMs
}

/** Sends the commit index to the followers for which `commitDelayMs` has passed. */
export function sendDueCommits(raft: Raft, nowMs: number, effects: RaftEffect[]): void {
  for (const [to, progress] of raft.followers) {
    if (nowMs < progress.commitDueMs) continue
    progress.commitDueMs = Infinity
    sendCommit(raft, to, raft.commitIndex, effects)
  }
}

function sendBlocks(
  raft: Raft,
  to: Pid,
  progress: Progress,
  available: readonly EntryBlock[],
  effects: RaftEffect[],
): void {
  const blocks = available.slice(0, raft.tuning.appendBlocksMax)
  sendRequest(raft, to, progress, blocks, effects)
  const last = blocks.at(-1)
  if (last === undefined) return
  const bytes = blocks.reduce((sum, block) => sum + block.bytes.length, 0)
  if (progress.state === 'probe') {
    progress.isProbed = true
    progress.probedBytes = bytes
    progress.probedTo = lastIndexOf(last)
  } else {
    countSent(progress, { last: lastIndexOf(last), bytes })
  }
}

function sendRequest(
  raft: Raft,
  to: Pid,
  progress: Progress,
  blocks: readonly EntryBlock[],
  effects: RaftEffect[],
): void {
  const { term, round, commitIndex, log } = raft
  const index = Math.max((blocks[0]?.first ?? progress.next) - 1, log.base.index)
  const previous = { index, term: log.termAt(index) ?? 0 }
  const request = { type: 'append-request', term, round, previous, commitIndex, blocks } as const
  effects.push({ type: 'send', to, message: request })
  progress.commitSent = commitIndex
  progress.commitDueMs = Infinity
}

/**
 * Records that a follower is waiting for `index` to commit, so that it is notified without delay.
 */
export function awaitCommit({ followers }: Raft, pid: Pid, index: Index): void {
  const progress = followers.get(pid)
  if (progress !== undefined) progress.awaited = Math.max(progress.awaited, index)
}

/**
 * Sends the commit index now to a follower in the `replicate` state, unless it has already been
 * sent `index` or higher.
 */
export function sendCommit(raft: Raft, to: Pid, index: Index, effects: RaftEffect[]): void {
  const progress = raft.followers.get(to)
  if (progress?.state !== 'replicate' || progress.commitSent >= index) return
  sendRequest(raft, to, progress, [], effects)
}

/** Sends entries that had to be read from the disk, if the follower still lacks them. */
export function onFetched(
  raft: Raft,
  to: Pid,
  blocks: readonly EntryBlock[],
  effects: RaftEffect[],
): void {
  const progress = raft.followers.get(to)
  if (progress?.isFetching !== true) return
  progress.isFetching = false
  const [first] = blocks
  const isNext = first !== undefined && first.first <= progress.next
  if (!isNext || lastIndexOf(first) < progress.next) return
  // Drop blocks that were fetched in an earlier term of this leader and have since been truncated.
  if (blocks.some((block) => raft.log.termAt(lastIndexOf(block)) !== block.term)) return
  sendBlocks(raft, to, progress, blocks, effects)
}

/** Updates a follower's progress from its answer, or probes further back after a conflict. */
export function onAppendAnswer(
  raft: Raft,
  from: Pid,
  answer: AppendAnswer,
  context: StepContext,
): void {
  if (answer.term > raft.term) {
    becomeFollower(raft, answer.term, undefined, context)
    return
  }
  const progress = raft.followers.get(from)
  if (progress === undefined || answer.term < raft.term) return
  invariant(
    answer.match <= raft.log.last.index,
    'a follower must not acknowledge entries that its leader does not have',
  )
  progress.answeredMs = context.nowMs
  progress.round = Math.max(progress.round, answer.round)
  if (progress.state === 'snapshot') checkTransfer(raft, progress, answer.match)
  else if (answer.conflict !== undefined) onConflict(raft, progress, answer.conflict)
  else startReplicating(progress)
  countMatch(progress, answer.match)
}

/**
 * Moves the next probe back, skipping whole terms that the follower does not have (thesis, section
 * 3.5).
 */
function onConflict({ log }: Raft, progress: Progress, { rejected, hint }: Conflict): void {
  // Ignore a stale rejection: the follower has since acknowledged more, or a later probe is in
  // flight.
  if (rejected <= progress.match || rejected >= progress.next) return
  if (progress.state === 'probe' && rejected !== progress.next - 1) return
  const agreed = Math.min(log.lastIndexWithTerm(hint.index, hint.term), rejected - 1)
  probeAt(progress, Math.max(agreed, progress.match) + 1)
}

/**
 * Commits the entries that are durable on a quorum. An entry of an earlier term is never committed
 * by counting replicas, but only along with a later entry of the current term (thesis, section
 * 3.6.2, figure 3.7).
 */
export function advanceCommit(raft: Raft, effects: RaftEffect[]): void {
  const { log } = raft
  if (raft.commitIndex === log.last.index) return
  const index = quorumOf(raft, log.durableIndex, ({ match }) => match)
  if (index <= raft.commitIndex || log.termAt(index) !== raft.term) return
  setCommit(raft, index, effects)
  const { uncommitted } = raft
  for (
    let next = uncommitted.at(0);
    next !== undefined && next.last <= index;
    next = uncommitted.at(0)
  ) {
    raft.uncommittedBytes -= next.bytes
    uncommitted.shift()
  }
}
