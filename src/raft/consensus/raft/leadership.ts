/** What a leader does: sends its log, and commits what a quorum has on its disks. */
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

/** Upkeep, such as the renewal of a lease, is recognised by its size. */
const UPKEEP_BLOCK_BYTES = 1024
/** Copies of a larger probe would fill a narrow link. */
const REPEATED_PROBE_BYTES = 2 * 1024
const EMPTY_ENTRY = encodeEntries([{ kind: ENTRY_KIND.empty, payload: new Uint8Array() }])

/** Begins to lead the term, with an empty entry: committing it commits all entries before it. */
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

/** Looks for where the log of a follower agrees, as if nothing was known of it. */
export function createFollower(raft: Raft, pid: Pid, nowMs: number): void {
  const { log, followers } = raft
  if (pid === raft.pid) return
  followers.set(pid, createProgress(log.last.index + 1, nowMs, raft.round))
}

function appendProposal(raft: Raft, { count, bytes }: Proposal): void {
  invariant(count > 0 && visitEntries(bytes) === count, 'every log entry must be decodable')
  appendOwn(raft, { term: raft.term, first: raft.log.last.index + 1, count, bytes })
}

/** Appends a block to the log of the leader; the followers get it at the end of the step. */
function appendOwn(raft: Raft, block: EntryBlock): void {
  appendBlock(raft, block)
  raft.uncommitted.push({ last: raft.log.last.index, bytes: block.bytes.length })
  raft.uncommittedBytes += block.bytes.length
}

/**
 * As the leader, writes the present incarnation of a replica into the log. A restarted follower may
 * have lost entries: where its log agrees must be found again.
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

/** Appends a membership, which is in force from now on. Removed replicas still get that entry. */
export function appendMembership(raft: Raft, membership: Membership, nowMs: number): void {
  const { log, term, followers } = raft
  for (const pid of replicasOf(membership)) {
    if (!followers.has(pid)) createFollower(raft, pid, nowMs)
  }
  appendOwn(raft, membershipBlock(term, log.last.index + 1, membership))
}

/** Appends, holds or forwards proposals; refuses them without a leader, or where it is overloaded. */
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

/** Appends the proposals that a handover has held. */
export function appendHeld(raft: Raft): void {
  if (raft.held === undefined) return
  for (const proposal of raft.held.proposals) appendProposal(raft, proposal)
  raft.held = undefined
}

/** Steps down when no quorum answers, or when its own disk does not (thesis, section 6.2). */
export function checkLeadership(raft: Raft, context: StepContext): void {
  const { nowMs } = context
  if (nowMs < stepsDownAtMs(raft, nowMs)) return
  becomeFollower(raft, raft.term, undefined, context)
}

/** Returns when a leader steps down if nothing arrives. */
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

/** Sends a heartbeat to every follower. An answer to it shows that no later leader is there. */
export function sendHeartbeats(raft: Raft, nowMs: number, effects: RaftEffect[]): void {
  raft.round++
  raft.roundsSent.push({ round: raft.round, sentMs: nowMs })
  raft.heartbeatAtMs = nowMs + raft.tuning.heartbeatMs
  for (const [to, progress] of raft.followers) {
    sendRequest(raft, to, progress, [], effects)
    // A probe or its answer may be lost. The answer to this heartbeat takes its place.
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

/** @returns whether more may follow */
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

/** Returns whether a follower must learn now what is committed, without entries. */
function isCommitDue({ commitIndex, tuning }: Raft, progress: Progress, nowMs: number): boolean {
  if (progress.commitSent >= commitIndex) return false
  if (progress.commitSent < progress.awaited) return true
  progress.commitDueMs = Math.min(progress.commitDueMs, nowMs + tuning.commitDelayMs)
  return nowMs >= progress.commitDueMs
}

/** Sends the commit index to the followers that have waited for it long enough. */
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

/** Notes that a follower waits until an entry is committed. */
export function awaitCommit({ followers }: Raft, pid: Pid, index: Index): void {
  const progress = followers.get(pid)
  if (progress !== undefined) progress.awaited = Math.max(progress.awaited, index)
}

/** Sends a follower the commit index now, if it is to know that an entry is committed. */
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
  // The blocks were requested in a former term of this leader, and were truncated since.
  if (blocks.some((block) => raft.log.termAt(lastIndexOf(block)) !== block.term)) return
  sendBlocks(raft, to, progress, blocks, effects)
}

/** Notes what a follower has, or looks for where its log agrees. */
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

/** Skips all entries of terms that the follower does not have (thesis, section 3.5). */
function onConflict({ log }: Raft, progress: Progress, { rejected, hint }: Conflict): void {
  // An answer that was overtaken: the follower has confirmed more, or a later probe is in flight.
  if (rejected <= progress.match || rejected >= progress.next) return
  if (progress.state === 'probe' && rejected !== progress.next - 1) return
  const agreed = Math.min(log.lastIndexWithTerm(hint.index, hint.term), rejected - 1)
  probeAt(progress, Math.max(agreed, progress.match) + 1)
}

/**
 * Commits what a quorum has on its disks. Entries of former terms are not counted: they are
 * committed with the first entry of this term behind them (thesis, section 3.6.2, figure 3.7).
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
