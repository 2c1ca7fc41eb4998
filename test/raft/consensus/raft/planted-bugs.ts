/**
 * Known mistakes in implementations of Raft, as edits of `src/raft/consensus`: the code under test has no
 * switches for them. An edit must match exactly once, so that it cannot be outdated in silence.
 */
import { type Edit, editedCopy } from '../edited-copy.ts'
import type { RaftCore } from './test-group.ts'

/** Each mistake, and what it changes. */
export const PLANTED_BUGS: Readonly<Record<string, readonly Edit[]>> = {
  'a vote sent before it is on the disk': [
    [
      'election',
      'promise(raft, from, answer)',
      "effects.push({ type: 'send', to: from, message: answer })",
    ],
  ],
  'the term forgotten at a restart': [
    [
      'raft-state',
      '    receiving: undefined,\n    term,\n    votedFor,',
      '    receiving: undefined,\n    term: log.last.term,\n    votedFor: undefined,',
    ],
  ],
  'the vote kept when the term rises': [
    ['roles', 'raft.votedFor = votedFor', 'raft.votedFor = votedFor ?? raft.votedFor'],
  ],
  'the newer log judged by its length first': [
    [
      'raft-log',
      'a.term > b.term || (a.term === b.term && a.index >= b.index)',
      'a.index > b.index || (a.index === b.index && a.term >= b.term)',
    ],
  ],
  'the newer log judged by its term alone': [
    [
      'raft-log',
      'a.term > b.term || (a.term === b.term && a.index >= b.index)',
      'a.term >= b.term',
    ],
  ],
  'a vote although there is a leader': [
    ['election', 'hasPresentLeader(raft, context.nowMs) || ', ''],
    [
      'election',
      'const isFree = raft.votedFor === undefined && raft.leader === undefined',
      'const isFree = raft.votedFor === undefined',
    ],
  ],
  'a pre-vote that begins a term': [
    [
      'election',
      "  raft.role = 'pre-candidate'\n",
      "  enterTerm(raft, term + 1, undefined)\n  raft.role = 'pre-candidate'\n",
    ],
  ],
  'an answer to an earlier election counted': [
    [
      'election',
      "raft.role === 'candidate' && election === raft.term",
      "raft.role === 'candidate'",
    ],
  ],
  'a vote counted twice': [
    [
      'election',
      'if (!raft.votes.has(from)) raft.votes.set(from, granted)',
      'raft.votes.set(raft.votes.has(from) ? (from % 5) + 1 : from, granted)',
    ],
  ],
  'a leader that ignores a later term in an answer': [
    ['leadership', 'if (answer.term > raft.term) {', 'if (answer.term > raft.term + 1_000_000) {'],
  ],
  'a leader that does not need a quorum': [
    [
      'leadership',
      'if (!checkQuorum) return stallsAtMs(raft, nowMs)',
      'if (checkQuorum) return stallsAtMs(raft, nowMs)',
    ],
  ],
  'an entry of a former term committed by counting': [
    ['leadership', '|| log.termAt(index) !== raft.term) return', ') return'],
  ],
  'a leader that counts its entry before its disk has it': [
    ['leadership', 'quorumOf(raft, log.durableIndex,', 'quorumOf(raft, log.last.index,'],
  ],
  'an acknowledgement before the disk has the entry': [
    ['following', '  if (!isNew) raft.answerDue = true', '  raft.answerDue = true'],
    [
      'following',
      '  const match = Math.min(comparedIndex, log.durableIndex)\n  sendAnswer(raft, leader',
      '  const match = Math.min(comparedIndex, log.last.index)\n  sendAnswer(raft, leader',
    ],
  ],
  'an acknowledgement of entries that were not compared': [
    [
      'following',
      '  const match = Math.min(comparedIndex, log.durableIndex)\n  sendAnswer(raft, leader',
      '  const match = log.durableIndex\n  sendAnswer(raft, leader',
    ],
  ],
  'a log that is truncated where it agrees': [
    ['following', ' || log.termAt(last) === block.term) continue', ') continue'],
  ],
  'the term of the previous entry not compared': [
    [
      'following',
      'index < log.base.index || log.termAt(index) === term',
      'index <= log.last.index',
    ],
  ],
  'the commit index of the leader taken as it is': [
    ['following', 'Math.min(commitIndex, compared)', 'Math.min(commitIndex, log.last.index)'],
  ],
  'a late conflict that lowers what a follower has': [
    [
      'leadership',
      '  if (rejected <= progress.match || rejected >= progress.next) return\n',
      '  if (rejected <= progress.match) progress.match = rejected - 1\n',
    ],
  ],
  'credit that a lost answer keeps for ever': [
    ['progress', 'oldest.last <= progress.match', 'oldest.last === progress.match'],
  ],
  'a leader whose disk is stalled': [
    [
      'writes',
      'return syncBeganMs(raft) + Math.max(raft.tuning.diskStallMs, usualMs)',
      'return Infinity + usualMs',
    ],
  ],
  'a snapshot that removes the entries behind it': [
    ['snapshots', 'if (raft.log.termAt(last.index) !== last.term) restartLog', 'restartLog'],
  ],
  'a snapshot that is older than the state': [
    ['snapshots', '  if (last.index <= raft.commitIndex) return\n', ''],
  ],
  'parts of two snapshots in one': [
    [
      'snapshots',
      'receiving?.id !== id || receiving.arrived !== offset',
      'receiving === undefined',
    ],
    ['snapshots', 'offset === 0 && raft.receiving?.id !== id', 'raft.receiving === undefined'],
  ],
  'a snapshot that never arrives where a part is lost': [
    ['snapshots', 'nowMs >= transfer.movedMs + tuning.electionTimeoutMs', 'nowMs < 0'],
  ],
  'two changes of the members at once': [
    ['reconfiguration', 'membershipIndex > commitIndex || ', ''],
  ],
  'a change of the members before the leader has committed an entry': [
    ['reconfiguration', ' || log.termAt(commitIndex) !== term) return', ') return'],
  ],
  'removed members that stay in force': [
    [
      'raft-log',
      '    while (this.#changes.length > 1 && (this.#changes.at(-1)?.index ?? 0) >= index) {\n      this.#changes.pop()\n    }\n',
      '',
    ],
  ],
  'a removed leader that counts itself': [
    [
      'leadership',
      'return quorumValue(raft.log.membership, (pid) => {',
      'const { voters, outgoing } = raft.log.membership\n' +
        '  const all = [...new Set([...voters, raft.pid])]\n' +
        '  return quorumValue({ voters: all, outgoing }, (pid) => {',
    ],
  ],
  'a joint change that only the new voters agree to': [
    [
      'quorum',
      'Math.min(majorityValue(voters, valueOf), majorityValue(outgoing, valueOf))',
      'majorityValue(voters, valueOf) + 0 * outgoing.length',
    ],
  ],
  'a late order to stand for election': [
    ['transfer', 'if (term === raft.term && raft.leader === from) campaign', 'campaign'],
  ],
  'a removed replica that never stands, although it alone has the entries': [
    ['election', ' || isVoter(log.committedVoters(commitIndex), pid)', ''],
  ],
  'a read that is served without a round': [
    ['read-index', '({ round }) => round) >= reads.round) {', '({ round }) => round) >= 0) {'],
  ],
  'a read answered by a former leader': [['roles', '  reads.requestId++\n', '']],
  'a read before the leader has committed an entry': [
    ['read-index', ' || !hasCommittedInTerm(raft)', ''],
  ],
  'a lease of a leader that ignores how clocks differ': [
    ['read-index', 'electionTimeoutMs * (1 - leaseClockDrift)', 'electionTimeoutMs'],
  ],
  'a lease that a leader keeps when it hands over': [['read-index', ' || hasHandedOver', '']],
}

const PAIR_IS_QUORUM =
  "voteResult(log.membership, (pid) => pid === leader || pid === follower) === 'won'"

/** Mistakes in answering a follower's read at once. Each shows in a group that is led into one rare state. */
export const FOLLOWER_READ_BUGS: Readonly<Record<string, readonly Edit[]>> = {
  'a read of a follower before the leader has committed an entry': [
    ['read-index', 'isConfirmed && hasCommittedInTerm(raft)', 'isConfirmed'],
  ],
  'a read that two of five voters confirm': [
    [
      'read-index',
      PAIR_IS_QUORUM,
      `${PAIR_IS_QUORUM} || (log.membership.voters.length === 5 && log.membership.voters.includes(follower))`,
    ],
  ],
  'a read that a learner confirms': [
    ['read-index', PAIR_IS_QUORUM, `${PAIR_IS_QUORUM} || log.membership.learners.includes(follower)`],
  ],
  'a read that only the new voters of a joint change confirm': [
    ['read-index', 'voteResult(log.membership,', 'voteResult({ ...log.membership, outgoing: [] },'],
  ],
  'a read that a removed leader confirms': [
    [
      'read-index',
      PAIR_IS_QUORUM,
      `${PAIR_IS_QUORUM} || (!log.membership.voters.includes(leader) && log.membership.outgoing.length === 0)`,
    ],
  ],
}

/** Where the search begins, so that rare ones are found soon. Others begin with seed 1. */
export const FIRST_SEEDS: Readonly<Record<string, number>> = {
  'a leader that ignores a later term in an answer': 365,
  'the newer log judged by its length first': 664,
  'a leader that does not need a quorum': 43,
  'a late conflict that lowers what a follower has': 9,
  'a snapshot that never arrives where a part is lost': 834,
  'an acknowledgement of entries that were not compared': 14,
  'the term of the previous entry not compared': 50,
  'a snapshot that removes the entries behind it': 284,
  'a snapshot that is older than the state': 422,
  'parts of two snapshots in one': 24,
  'a late order to stand for election': 21,
  'a removed replica that never stands, although it alone has the entries': 2335,
  'a read that is served without a round': 33,
  'a read answered by a former leader': 86,
  'a lease of a leader that ignores how clocks differ': 546,
  'a lease that a leader keeps when it hands over': 777,
}

/**
 * Returns the functions of `src/raft/consensus/raft` with one bug.
 *
 * @param folderOfCopies where the edited sources go
 */
export async function plantedCore(bug: string, folderOfCopies: string): Promise<RaftCore> {
  const edits = PLANTED_BUGS[bug] ?? FOLLOWER_READ_BUGS[bug]
  if (edits === undefined) throw new Error(`there is no planted bug "${bug}"`)
  const inRaft = edits.map(([name, ...texts]) => [`raft/consensus/raft/${name}`, ...texts] as const)
  const load = editedCopy(bug, inRaft, ['raft'], folderOfCopies)
  const { stepRaft, nextTimerMs } = (await load('raft/consensus/raft/raft')) as Pick<
    RaftCore,
    'stepRaft' | 'nextTimerMs'
  >
  const { createRaft } = (await load('raft/consensus/raft/raft-state')) as Pick<RaftCore, 'createRaft'>
  const { RaftLog } = (await load('raft/consensus/raft/raft-log')) as Pick<RaftCore, 'RaftLog'>
  return { stepRaft, nextTimerMs, createRaft, RaftLog }
}
