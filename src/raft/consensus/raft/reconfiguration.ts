/**
 * Changes the membership of a group in steps. Each step is a log entry that takes effect as soon as
 * it is appended. The next step waits until that entry is committed.
 *
 *     add 4, remove 1     voters 1 2 3, learner 4     until 4 has caught up
 *                         voters 2 3 4 and 1 2 3      a majority of each
 *                         voters 2 3 4                the leader steps down if it was 1
 *     replace 3           voters 1 2 and 1 2 3
 *                         voters 1 2, learner 3       with any disk; then as if 3 was added
 *
 * The log records the target voters, so that a new leader can finish the change. Source: thesis,
 * sections 4.2 and 4.3, with the erratum of 2015: no change begins before the leader has committed
 * an entry of its term.
 */
import { type MemberOperation, changeAtOnce, enterJoint, leaveJoint } from './change-members.ts'
import { appendMembership, createFollower } from './leadership.ts'
import type { ChangeOutcome, LostDisk, MembershipChange } from './raft-message.ts'
import { slackMs } from './pace.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Progress } from './progress.ts'
import type { Raft, RaftEffect, RequestedChange } from './raft-state.ts'
import { type Membership, replicasOf } from './membership.ts'

/** Maximum number of catch-up rounds for a learner (thesis, section 4.2.1). */
const ROUNDS_MAX = 10
/** A replica that does not answer for this many election timeouts is considered gone. */
const GONE_TIMEOUTS = 10

/**
 * Handles a requested membership change. A follower forwards only its own requests to the leader.
 * The requester retries until it is answered.
 */
export function onChangeRequest(
  raft: Raft,
  from: Pid,
  id: number,
  change: MembershipChange,
  nowMs: number,
  effects: RaftEffect[],
): void {
  const { role, leader, pid, log } = raft
  if (role !== 'leader') {
    if (from !== pid || leader === undefined) return
    effects.push({ type: 'send', to: leader, message: { type: 'change-request', id, change } })
    return
  }
  const { membership } = log
  if (isDone(membership, change)) {
    // Do not answer before the membership is committed. The requester will retry.
    if (log.membershipIndex > raft.commitIndex) return
    answer(raft, { from, id }, 'done', effects)
    return
  }
  const isOther = raft.change !== undefined && !isSame(raft.change.change, change)
  if (isOther || (isChanging(membership) && !leadsTo(membership, change))) {
    answer(raft, { from, id }, 'in-progress', effects)
    return
  }
  if (targetOf(membership, change).length === 0) answer(raft, { from, id }, 'no-voters', effects)
  else {
    const hasBegun = raft.change?.hasBegun ?? isChanging(membership)
    raft.change = { from, id, change, askedMs: raft.change?.askedMs ?? nowMs, hasBegun }
  }
}

/** Appends the next step of a membership change, once the previous step is committed. */
export function advanceChange(raft: Raft, nowMs: number, effects: RaftEffect[]): void {
  const { log, commitIndex, term, change, followers } = raft
  const { membership, membershipIndex } = log
  const others = membership.voters.length + membership.learners.length - 1
  if (change === undefined && !isChanging(membership) && followers.size <= others) return
  if (membershipIndex > commitIndex || log.termAt(commitIndex) !== term) return
  // Append nothing while the target of a leadership transfer campaigns, because a new entry would
  // make it lose.
  if (raft.transfer?.isSent === true) return
  dropRemoved(raft, nowMs)
  const next = isChanging(membership)
    ? nextStep(raft, membership, nowMs, effects)
    : firstStep(raft, membership, nowMs, effects)
  if (typeof next === 'object') appendMembership(raft, next, nowMs)
  else if (next !== undefined) end(raft, 'no-voters', effects)
}

/** Returns whether the membership already satisfies a change, and no change is in progress. */
function isDone(membership: Membership, change: MembershipChange): boolean {
  return !isChanging(membership) && leadsTo(membership, change)
}

function isChanging({ outgoing, target }: Membership): boolean {
  return outgoing.length > 0 || target.length > 0
}

/**
 * Returns whether the membership satisfies a change, or will do so once the change in progress
 * ends.
 */
function leadsTo(membership: Membership, { add, remove, replace }: MembershipChange): boolean {
  const { voters, target, identities } = membership
  const last = target.length === 0 ? voters : target
  const isReplaced = ({ pid, replicaId, incarnation }: LostDisk): boolean => {
    const disk = identities.get(pid)
    const isSame = disk?.replicaId === replicaId && disk.incarnation === incarnation
    return last.includes(pid) && !(voters.includes(pid) && isSame)
  }
  return (
    add.every(({ pid }) => last.includes(pid)) &&
    remove.every((pid) => !last.includes(pid)) &&
    replace.every(isReplaced)
  )
}

/** Returns the voters that a change leads to. */
function targetOf({ voters }: Membership, change: MembershipChange): readonly Pid[] {
  const { add, remove, replace } = change
  const kept = voters.filter((pid) => !remove.includes(pid))
  // Return no voters if every remaining voter is to be replaced, because no disk would have the
  // log.
  if (kept.every((pid) => replace.some((disk) => disk.pid === pid))) return []
  return [...new Set([...kept, ...add.map(({ pid }) => pid)])].sort((a, b) => a - b)
}

/** Begins the requested change, or answers the request if it is done or cannot succeed. */
function firstStep(
  raft: Raft,
  membership: Membership,
  nowMs: number,
  effects: RaftEffect[],
): Membership | string | undefined {
  if (raft.change === undefined) return undefined
  const { change, askedMs, hasBegun } = raft.change
  if (hasBegun || isDone(membership, change)) {
    end(raft, 'done', effects)
    return undefined
  }
  const { add, replace } = change
  // Do not begin to replace a replica whose folder belongs to a different group, because a failed
  // replacement would cost the group a member.
  const suspects = replace.map(({ pid }) => pid).filter((pid) => isHeardForeign(raft, pid, nowMs))
  if (suspects.length > 0) {
    const foreign = suspects.filter((pid) => isStillForeign(raft, pid, askedMs))
    if (foreign.length > 0) end(raft, 'not-caught-up', effects, foreign)
    return undefined
  }
  raft.change.hasBegun = true
  const target = targetOf(membership, change)
  const addresses = new Map([
    ...membership.addresses,
    ...add.map((peer) => [peer.pid, peer] as const),
  ])
  const begun = { ...membership, target, addresses }
  const added = add.filter(({ pid }) => !membership.voters.includes(pid))
  // Drop any progress that is left from a failed change, or its old timestamps would count against
  // the new attempt.
  for (const { pid } of added) if (!membership.learners.includes(pid)) raft.followers.delete(pid)
  const operations = [...added, ...replace].map(({ pid }) => toLearner(pid))
  if (replace.length > 0) return enterJoint(begun, operations)
  return added.length > 0 ? changeAtOnce(begun, operations) : promote(begun)
}

function nextStep(
  raft: Raft,
  membership: Membership,
  nowMs: number,
  effects: RaftEffect[],
): Membership | string | undefined {
  if (membership.outgoing.length > 0) return settle(raft, leaveJoint(membership), nowMs)
  const { target, voters } = membership
  const joining = target.filter((pid) => !voters.includes(pid))
  const states = new Set(joining.map((pid) => catchUp(raft, raft.followers.get(pid), nowMs)))
  const foreign = joining.filter((pid) =>
    isStillForeign(raft, pid, raft.followers.get(pid)?.answeredMs),
  )
  if (states.has('failed') || foreign.length > 0) {
    end(raft, 'not-caught-up', effects, foreign)
    const operations = joining.map(toRemoved)
    return settle(raft, changeAtOnce({ ...membership, target: [] }, operations), nowMs)
  }
  return states.has('behind') ? undefined : promote(membership)
}

function isHeardForeign({ foreigners, tuning }: Raft, pid: Pid, nowMs: number): boolean {
  return nowMs < (foreigners.get(pid) ?? -Infinity) + tuning.electionTimeoutMs
}

/**
 * Returns whether a replica's latest message came from a different group, and arrived at least one
 * election timeout after `sinceMs`. An earlier message may come from a folder that the operator has
 * just moved away.
 */
function isStillForeign({ foreigners, tuning }: Raft, pid: Pid, sinceMs = Infinity): boolean {
  return (foreigners.get(pid) ?? -Infinity) >= sinceMs + tuning.electionTimeoutMs
}

/** Makes each replica in the target a voter, and removes the other voters. */
function promote(membership: Membership): Membership | string {
  const { target, voters } = membership
  const added = target.filter((pid) => !voters.includes(pid))
  const removed = voters.filter((pid) => !target.includes(pid))
  if (added.length + removed.length === 0) {
    const { learners } = membership
    return { ...membership, target: [], learners: learners.filter((pid) => !target.includes(pid)) }
  }
  const operations = [...added.map(toVoter), ...removed.map(toRemoved)]
  return enterJoint(membership, operations)
}

/**
 * Tidies the membership after a step: drops the recorded disk ids of removed replicas, and of
 * replicas that are being replaced.
 */
function settle(raft: Raft, changed: Membership | string, nowMs: number): Membership | string {
  if (typeof changed === 'string') return changed
  const { voters, target, learners } = changed
  const members = replicasOf(changed)
  const isNew = (pid: Pid): boolean =>
    learners.includes(pid) && raft.log.membership.learnersNext.includes(pid)
  for (const pid of learners.filter(isNew)) createFollower(raft, pid, nowMs)
  const isKept = ([pid]: readonly [Pid, unknown]): boolean => members.includes(pid)
  const identities = [...changed.identities].filter((one) => isKept(one) && !isNew(one[0]))
  return {
    ...changed,
    target: `${target}` === `${voters}` ? [] : target,
    identities: new Map(identities),
    addresses: new Map([...changed.addresses].filter(isKept)),
  }
}

/**
 * Advances a learner's catch-up rounds. The learner is ready once it completes a round within one
 * election timeout, plus the slack for slow links and disks.
 */
function catchUp(
  raft: Raft,
  progress: Progress | undefined,
  nowMs: number,
): 'behind' | 'ready' | 'failed' {
  const { log, tuning } = raft
  const electionTimeoutMs = tuning.electionTimeoutMs + slackMs(raft, nowMs)
  if (progress === undefined) return 'behind'
  if (nowMs >= progress.answeredMs + GONE_TIMEOUTS * electionTimeoutMs) return 'failed'
  const round = (progress.catchUp ??= { number: 1, until: log.last.index, sinceMs: nowMs })
  if (progress.match < round.until) return 'behind'
  if (nowMs < round.sinceMs + electionTimeoutMs) return 'ready'
  if (round.number === ROUNDS_MAX) return 'failed'
  progress.catchUp = { number: round.number + 1, until: log.last.index, sinceMs: nowMs }
  return 'behind'
}

/** Stops replicating to a removed replica once it knows of its removal, or has long been silent. */
function dropRemoved(raft: Raft, nowMs: number): void {
  const { log, followers, tuning } = raft
  const { membership, membershipIndex } = log
  const members = replicasOf(membership)
  for (const [pid, { match, commitSent, answeredMs }] of followers) {
    if (members.includes(pid)) continue
    const isGone = nowMs >= answeredMs + GONE_TIMEOUTS * tuning.electionTimeoutMs
    if (isGone || Math.min(match, commitSent) >= membershipIndex) followers.delete(pid)
  }
}

/** Ends the requested change, and answers the replica that requested it. */
function end(
  raft: Raft,
  outcome: ChangeOutcome,
  effects: RaftEffect[],
  foreign?: readonly Pid[],
): void {
  const { change } = raft
  if (change !== undefined) answer(raft, change, outcome, effects, foreign)
  raft.change = undefined
}

function answer(
  { pid, log }: Raft,
  { from, id }: Pick<RequestedChange, 'from' | 'id'>,
  outcome: ChangeOutcome,
  effects: RaftEffect[],
  foreign: readonly Pid[] = [],
): void {
  const fields = {
    id,
    outcome,
    voters: log.membership.voters,
    ...(foreign.length > 0 && { foreign }),
  }
  if (from === pid) effects.push({ type: 'change-answered', ...fields })
  else effects.push({ type: 'send', to: from, message: { type: 'change-answer', ...fields } })
}

function isSame(a: MembershipChange, b: MembershipChange): boolean {
  return JSON.stringify(a) === JSON.stringify(b)
}

const toVoter = (pid: Pid): MemberOperation => ({ to: 'voter', pid })
const toLearner = (pid: Pid): MemberOperation => ({ to: 'learner', pid })
const toRemoved = (pid: Pid): MemberOperation => ({ to: 'removed', pid })
