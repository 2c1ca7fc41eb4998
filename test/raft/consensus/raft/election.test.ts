/** Elections that random runs meet in one of a thousand seeds. */
import { describe, expect, it } from 'vitest'
import { nextTimerMs, stepRaft } from '../../../../src/raft/consensus/raft/raft.ts'
import type { Pid } from '../../../../src/common/model/pid.ts'
import type { Raft } from '../../../../src/raft/consensus/raft/raft-state.ts'
import { ANY_DISK, TestGroup } from './test-group.ts'
import type { RaftMessage } from '../../../../src/raft/consensus/raft/raft-message.ts'
import { RaftLog } from '../../../../src/raft/consensus/raft/raft-log.ts'
import { ScriptGroup } from './script-group.ts'
import { createRaft } from '../../../../src/raft/consensus/raft/raft-state.ts'

const CORE = { stepRaft, nextTimerMs, createRaft, RaftLog }

describe('a removed replica', () => {
  it('stands after a restart, where it alone has the entry that removes it', () => {
    // The first entries do not know 2.
    const group = new TestGroup(CORE, 1, 1, {}, 1)
    group.run(5_000)
    group.change(1, { add: [{ pid: 2, endpoint: 'inproc://2' }] })
    group.run(5_000)
    group.step(1, { type: 'transfer', to: 2 })
    group.run(1_000)
    expect(group.leader?.pid).toBe(2)
    const { log } = group.replica(2).raft as Raft
    group.change(2, { remove: [2] })
    while (`${log.membership.voters}/${log.membership.outgoing}` !== '1/') group.run(0.5)
    group.cuts.add('2>1')
    group.run(10)
    for (const pid of [1, 2]) group.crash(pid)
    group.cuts.clear()
    for (const pid of [1, 2]) group.start(pid)
    group.run(10_000)
    expect(group.leader?.pid).toBe(1)
    expect(group.membership).toMatchObject({ voters: [1], outgoing: [] })
  })
})

describe('a replica that has confirmed the lease of a leader', () => {
  const group = (): ScriptGroup => {
    const tuning = { leaseClockDrift: 0.1 }
    return new ScriptGroup({ voters: [1, 2, 3], learners: [], index: 0, tuning })
  }
  const votesOf = (script: ScriptGroup, isTransfer: boolean): number => {
    const receive = (from: Pid, message: RaftMessage): void =>
      script.step(2, { type: 'message', from, identity: ANY_DISK, message })
    script.wait(2, 1_000)
    script.step(1, { type: 'campaign' })
    script.stabilize([1, 2])
    expect(script.raft(1).role).toBe('leader')
    // The late answer of 3 to an election that 2 has given up.
    const answer = { type: 'vote-answer', preVote: true, election: 1, term: 2 } as const
    receive(3, { ...answer, granted: false })
    const { last } = script.raft(2).log
    receive(3, { type: 'vote-request', preVote: false, term: 2, last, isTransfer })
    return script.raft(2).votedFor ?? 0
  }

  it('votes for no other one, also after it has learnt of a later term', () => {
    expect(votesOf(group(), false)).toBe(0)
  })

  it('votes for one that the leader has asked to stand', () => {
    expect(votesOf(group(), true)).toBe(3)
  })
})
