/**
 * Changes of a membership as sets: which ones are safe, and what they result in.
 *
 *     (1 2 3)   enterJoint: add 4, remove 1   (2 3 4) and (1 2 3)   leaveJoint   (2 3 4)
 *
 * Source: thesis, section 4.3. The operations are those of etcd's raft.
 */
import type { Membership } from './membership.ts'
import type { Pid } from '../../../common/model/pid.ts'

/** What becomes of a replica. */
export interface MemberOperation {
  readonly to: 'voter' | 'learner' | 'removed'
  readonly pid: Pid
}

/** Why a membership cannot be changed so. */
export type MembershipProblem =
  | 'no-voters'
  | 'several-voters'
  | 'joint'
  | 'not-joint'
  /** There is no group yet. */
  | 'no-group'

/**
 * Changes one voter at most, and any number of learners, in one step. Two majorities that differ in
 * one voter have a replica in common (thesis, section 4.1).
 */
export function changeAtOnce(
  membership: Membership,
  operations: readonly MemberOperation[],
): Membership | MembershipProblem {
  if (membership.outgoing.length > 0) return 'joint'
  const changed = operations.reduce(applyOperation, membership)
  if (changed.voters.length === 0) return 'no-voters'
  const [before, after] = [new Set(membership.voters), new Set(changed.voters)]
  const different = [...before, ...after].filter((pid) => before.has(pid) !== after.has(pid))
  return different.length > 1 ? 'several-voters' : changed
}

/** Begins any change: from now on, majorities of the former and of the new voters must agree. */
export function enterJoint(
  membership: Membership,
  operations: readonly MemberOperation[],
): Membership | MembershipProblem {
  const { voters, outgoing } = membership
  if (outgoing.length > 0) return 'joint'
  if (voters.length === 0) return 'no-group'
  const changed = operations.reduce(applyOperation, { ...membership, outgoing: voters })
  return changed.voters.length === 0 ? 'no-voters' : changed
}

/** Ends a joint change: the former voters count no more. */
export function leaveJoint(membership: Membership): Membership | MembershipProblem {
  const { outgoing, learners, learnersNext } = membership
  if (outgoing.length === 0) return 'not-joint'
  const allLearners = learnersNext.reduce(withPid, learners)
  return { ...membership, outgoing: [], learners: allLearners, learnersNext: [] }
}

function applyOperation(membership: Membership, { to, pid }: MemberOperation): Membership {
  const { voters, outgoing, learners, learnersNext } = membership
  if (to === 'learner' && learners.includes(pid)) return membership
  const others = {
    ...membership,
    voters: without(voters, pid),
    learners: without(learners, pid),
    learnersNext: without(learnersNext, pid),
  }
  if (to === 'removed') return others
  if (to === 'voter') return { ...others, voters: withPid(others.voters, pid) }
  // A replica is no learner while it counts as a former voter.
  return outgoing.includes(pid)
    ? { ...others, learnersNext: withPid(others.learnersNext, pid) }
    : { ...others, learners: withPid(others.learners, pid) }
}

function withPid(pids: readonly Pid[], pid: Pid): readonly Pid[] {
  return pids.includes(pid) ? pids : [...pids, pid].sort((a, b) => a - b)
}

function without(pids: readonly Pid[], pid: Pid): readonly Pid[] {
  return pids.filter((one) => one !== pid)
}
