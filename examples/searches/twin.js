/**
 * Runs one validator twice (Twins, Bano et al. 2021). The two processes have one identity, but each
 * has its own memory and disk, so they vote twice and forget their locks. Four validators with a
 * quorum of three pass, whereas five fail, because a bare majority is too small.
 *
 * The protocol must count by the identity in a message, and not by its sender's pid. No check may
 * expect anything of the twins: drop their outputs as below, and leave them out of `oneVote` and of
 * the `clients` of `registerWorkload`. Leave `staysDown` at 0, since the twin is already the one
 * faulty node.
 */
import { filter } from 'rxjs'
import scenario from './scenario.js'
import { vote } from './vote.js'

export const withTwin = (validators, quorum) => ({
  ...scenario,
  peers: validators + 1,
  protocol(node, local, commands) {
    const me = Math.min(node.pid, validators) // the last two processes are one validator
    return vote(node, local, commands, { me, quorum }).pipe(filter(() => me < validators))
  },
})

export default withTwin(4, 3)
