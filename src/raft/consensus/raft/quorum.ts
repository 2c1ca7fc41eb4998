/**
 * Quorum arithmetic for commits and elections.
 *
 * During joint consensus, a majority of each of the two sets of voters is needed (thesis, section
 * 4.3). Otherwise the outgoing set is empty, and an empty set agrees with everything.
 */
import type { Voters } from './membership.ts'
import type { Pid } from '../../../common/model/pid.ts'

/** The result of an election so far. */
export type VoteResult = 'won' | 'lost' | 'pending'

/**
 * Returns the largest value that a quorum has reached. If `valueOf` returns each replica's durable
 * index, that is the highest index that may be committed.
 *
 *     1 has 5, 2 has 3, 3 has 7: two of three have at least 5
 *
 * @param valueOf returns 0 for a replica of which nothing is known
 */
export function quorumValue({ voters, outgoing }: Voters, valueOf: (pid: Pid) => number): number {
  return Math.min(majorityValue(voters, valueOf), majorityValue(outgoing, valueOf))
}

function majorityValue(voters: readonly Pid[], valueOf: (pid: Pid) => number): number {
  if (voters.length === 0) return Infinity
  // Use an insertion sort. This runs at every step of a leader, and for a few voters `sort` takes
  // several times as long.
  const ascending: number[] = []
  for (const pid of voters) {
    const value = valueOf(pid)
    let at = ascending.length
    for (; at > 0 && (ascending[at - 1] as number) > value; at--)
      ascending[at] = ascending[at - 1] as number
    ascending[at] = value
  }
  return ascending[voters.length - majorityOf(voters)] ?? 0
}

/**
 * Returns whether an election is won, lost or still open.
 *
 * @param voteOf returns undefined for a replica that has not answered
 */
export function voteResult(
  { voters, outgoing }: Voters,
  voteOf: (pid: Pid) => boolean | undefined,
): VoteResult {
  const ofVoters = majorityVote(voters, voteOf)
  const ofOutgoing = majorityVote(outgoing, voteOf)
  if (ofVoters === 'lost' || ofOutgoing === 'lost') return 'lost'
  return ofVoters === 'pending' || ofOutgoing === 'pending' ? 'pending' : 'won'
}

function majorityVote(
  voters: readonly Pid[],
  voteOf: (pid: Pid) => boolean | undefined,
): VoteResult {
  const votes = voters.map(voteOf)
  const granted = votes.filter((vote) => vote === true).length
  if (voters.length === 0 || granted >= majorityOf(voters)) return 'won'
  const missing = votes.filter((vote) => vote === undefined).length
  return granted + missing >= majorityOf(voters) ? 'pending' : 'lost'
}

function majorityOf(voters: readonly Pid[]): number {
  return Math.floor(voters.length / 2) + 1
}
