/**
 * What a quorum has reached, and whether it has voted.
 *
 * During a joint change a majority of both sets of voters is needed (thesis, section 4.3). A set
 * without voters agrees with everything: it is the absent half of a membership that is not joint.
 */
import type { Voters } from './membership.ts'
import type { Pid } from '../../../common/model/pid.ts'

/** The result of an election so far. */
export type VoteResult = 'won' | 'lost' | 'pending'

/**
 * Returns the largest value that a quorum has reached: the commit index, where `valueOf` returns
 * what is on the disk of a replica.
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
  // An insertion sort: for a few voters, `sort` takes several times as long, at every step.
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
 * Returns whether a quorum has said yes, or cannot do so any more.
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
