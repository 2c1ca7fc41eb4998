/**
 * Groups in which a replica follows a leader whose commit index is behind. A read at that replica
 * is stale if the leader answers it at once. Random runs reach some of these states too rarely.
 */
import type { Pid } from '../../../../src/common/model/pid.ts'
import type { Raft } from '../../../../src/raft/consensus/raft/raft-state.ts'
import { type RaftCore, TestGroup } from './test-group.ts'

/** A group, its outdated leader, and a replica that follows that leader. */
export interface Outdated {
  readonly group: TestGroup
  readonly leader: Raft
  readonly reader: Pid
}

/** Several election timeouts. */
export const ELECTION_MS = 10_000
const NEWCOMER = { pid: 4, endpoint: 'inproc://4' }

/** Returns a group with one spare, whose leader stays in office when it is cut off. */
export function ledGroup(
  core: RaftCore,
  size: number,
): { group: TestGroup; leader: Raft; followers: readonly Pid[] } {
  const group = new TestGroup(core, size, 1, { checkQuorum: false }, 1)
  group.run(ELECTION_MS)
  const leader = group.leader!
  return { group, leader, followers: group.membership.voters.filter((pid) => pid !== leader.pid) }
}

/** Three of five voters have elected another leader. */
export function twoOfFive(core: RaftCore): Outdated {
  const { group, leader, followers } = ledGroup(core, 5)
  return cutOff(group, leader, followers[0]!)
}

/** Only a learner is left to the leader. */
export function withLearner(core: RaftCore): Outdated {
  const { group, leader } = ledGroup(core, 3)
  group.change(leader.pid, { add: [NEWCOMER] })
  runUntil(group, () => leader.log.membership.learners.length > 0)
  return cutOff(group, leader, NEWCOMER.pid)
}

/** The leader and the reader are the new voters, and the old ones have elected another leader. */
export function inJointChange(core: RaftCore): Outdated {
  const { group, leader, followers } = ledGroup(core, 3)
  group.change(leader.pid, { add: [NEWCOMER], remove: followers })
  runUntil(group, () => leader.log.membership.outgoing.length > 0)
  return cutOff(group, leader, NEWCOMER.pid)
}

/** The leader has removed itself, and two of the three voters have elected another one. */
export function withRemovedLeader(core: RaftCore): Outdated {
  const { group, leader, followers } = ledGroup(core, 4)
  const hasRemoval = (pid: Pid): boolean => {
    const { voters, outgoing } = group.replica(pid).raft!.log.membership
    return ![...voters, ...outgoing].includes(leader.pid)
  }
  group.change(leader.pid, { remove: [leader.pid] })
  runUntil(group, () => followers.every(hasRemoval))
  return cutOff(group, leader, followers[0]!)
}

/** A new leader has not learnt of the last commit, and the reader's disk holds up the next one. */
export function beforeFirstCommit(core: RaftCore): Outdated {
  const { group, leader: former, followers } = ledGroup(core, 3)
  group.propose(former.pid)
  runUntil(group, () => former.commitIndex === former.log.last.index)
  group.crash(former.pid)
  runUntil(group, () => group.leader !== undefined)
  const leader = group.leader!
  const reader = followers.find((pid) => pid !== leader.pid)!
  group.stall(reader, true)
  runUntil(group, () => group.replica(reader).raft?.leader === leader.pid)
  return { group, leader, reader }
}

/** Separates the leader and the reader from the others, until those have committed an entry. */
function cutOff(group: TestGroup, leader: Raft, reader: Pid): Outdated {
  const pair = [leader.pid, reader]
  for (const { pid } of group.replicas) {
    if (pair.includes(pid)) continue
    for (const one of pair) group.cuts.add(`${one}>${pid}`).add(`${pid}>${one}`)
  }
  runUntil(group, () => group.invariants.commitIndex > leader.commitIndex)
  return { group, leader, reader }
}

function runUntil({ clock }: TestGroup, isReached: () => boolean): void {
  const untilMs = clock.nowMs + ELECTION_MS
  while (!isReached()) {
    if (!clock.step(untilMs)) throw new Error(`the group never reached ${isReached}`)
  }
}
