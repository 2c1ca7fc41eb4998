/** The scenarios of the consensus examples as they are, for worker threads. */
import * as scenarios from '../../../examples/consensus/scenarios.ts'
import { election } from '../../../examples/consensus/election.ts'
import { multiPaxos } from '../../../examples/consensus/multi-paxos.ts'
import { paxos } from '../../../examples/consensus/paxos.ts'
import { raftScenario as scenarioOfRaft } from '../../../examples/raft-scenario.ts'
import { raft } from '../../../examples/raft.ts'
import { twoPhaseCommit } from '../../../examples/consensus/two-phase-commit.ts'

export const paxosScenario = scenarios.paxosScenario(paxos)
export const multiPaxosScenario = scenarios.multiPaxosScenario(multiPaxos)
export const raftScenario = scenarioOfRaft(raft)
export const commitScenario = scenarios.commitScenario(twoPhaseCommit)
export const electionScenario = scenarios.electionScenario(election)
