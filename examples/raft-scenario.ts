/** The `explore` scenario for the Raft example: a register on its log, and a client per node. */
import {
  type CallRecord,
  type Scenario,
  oneLeaderPerTerm,
  registerWorkload,
} from 'rx-cluster/testing'
import type { Output, raft } from './raft.ts'

function appliedOf(output: Output) {
  return 'entry' in output ? { index: output.index, ...output.entry } : undefined
}

function leadershipOf(output: Output | CallRecord) {
  return 'leader' in output ? output : undefined
}

export const raftScenario = (protocol: typeof raft): Scenario => ({
  peers: 3,
  untilMs: 6_000,
  recoveryMs: 3_000,
  envelopeFaults: true,
  timingFaults: true,
  staysDown: 1,
  ...registerWorkload({
    protocol: (node, { disk }, calls) => protocol(node, disk, calls),
    appliedOf,
    checks: (world) => world.check('one leader', oneLeaderPerTerm(leadershipOf)),
  }),
})
