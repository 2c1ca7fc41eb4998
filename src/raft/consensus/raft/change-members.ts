/**
 * Membership changes as operations on sets. Each function returns the new membership, or why the
 * change is unsafe.
 *
 *     (1 2 3)   enterJoint: add 4, remove 1   (2 3 4) and (1 2 3)   leaveJoint   (2 3 4)
 *
 * Source: thesis, section 4.3. The operations are those of etcd's raft.
 */
import type { Membership } from './membership.ts'
import type { Pid } from '../../../common/model/pid.ts'

/** Sets the role of one replica, or removes the replica. */
export interface MemberOperation {
  readonly to: 'voter' | 'learner' | 'removed'
  readonly pid: Pid
}

/** Why a membership change is refused. */
export type MembershipProblem =
  | 'no-voters'
  | 'several-voters'
  | 'joint'
  | 'not-joint'
  /** There is no group yet. */
  | 'no-group'

/**
 * Changes at most one voter, and any number of learners, without joint consensus. That is safe
 * because majorities of two sets that differ in one voter always overlap (thesis, section 4.1).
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

/** Enters joint consensus, in which majorities of both the old and the new voters must agree. */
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

/** Leaves joint consensus, so that a quorum no longer needs a majority of the old voters. */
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
  // A demoted voter becomes a learner only after joint consensus ends, because it votes until then.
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
