/** What `explore` checks of the Raft example: a register on top of its log, with a client on every node. */
import { type Scenario, oneLeaderPerTerm, registerWorkload } from 'rx-cluster/testing'
import type { raft } from './raft.ts'

export const raftScenario = (protocol: typeof raft): Scenario => ({
  peers: 3, untilMs: 6_000, recoveryMs: 3_000, strict: true, envelopeFaults: true, timingFaults: true, staysDown: 1,
  ...registerWorkload({
    protocol: (node, { disk }, calls) => protocol(node, disk, calls),
    appliedOf: (output) => ('entry' in output ? { index: output.index, ...output.entry } : undefined),
    checks: (world) => world.check('one leader', oneLeaderPerTerm((output) => ('leader' in output ? output : undefined))),
  }),
})
