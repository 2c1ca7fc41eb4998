/** When a leader answers the read of a follower at once, and when it must not. */
import { describe, expect, it } from 'vitest'
import { RaftLog } from '../../../../src/raft/consensus/raft/raft-log.ts'
import { createRaft } from '../../../../src/raft/consensus/raft/raft-state.ts'
import { nextTimerMs, stepRaft } from '../../../../src/raft/consensus/raft/raft.ts'
import {
  ELECTION_MS,
  beforeFirstCommit,
  inJointChange,
  ledGroup,
  twoOfFive,
  withLearner,
  withRemovedLeader,
} from './outdated-leaders.ts'
import { ScriptGroup } from './script-group.ts'
import { ANY_DISK } from './test-group.ts'

const CORE = { stepRaft, nextTimerMs, createRaft, RaftLog }
const READ = { type: 'read', ticket: undefined, lease: false } as const

/** Returns three voters that 1 leads in term 1, and the lines of what they do from then on. */
function scripted(): { group: ScriptGroup; lines: string[] } {
  const lines: string[] = []
  const options = { voters: [1, 2, 3], learners: [], index: 0, tuning: {} }
  const group = new ScriptGroup(options, (line) => lines.push(line))
  group.step(1, { type: 'campaign' })
  group.stabilize()
  lines.length = 0
  return { group, lines }
}

describe('a read at a follower', () => {
  it.each([
    { voters: 2, hops: 2 },
    { voters: 3, hops: 2 },
    { voters: 4, hops: 4 },
    { voters: 5, hops: 4 },
  ])('takes $hops hops among $voters voters', ({ voters, hops }) => {
    const { group, followers } = ledGroup(CORE, voters)
    group.read(followers[0]!)
    // A hop takes 1 ms.
    group.run(hops - 0.5)
    expect(group.invariants.served).toBe(0)
    group.run(1)
    expect(group.invariants.served).toBe(1)
  })

  it.each([
    ['it and the leader are two of five voters', twoOfFive],
    ['it is a learner', withLearner],
    ['it and the leader are only the new voters of a joint change', inJointChange],
    ['its leader no longer votes', withRemovedLeader],
    ['its leader has committed nothing in its term', beforeFirstCommit],
  ])('waits for the latest commit if %s', (_, reach) => {
    const { group, leader, reader } = reach(CORE)
    group.read(reader)
    group.run(100)
    expect([...leader.reads.inFlight, ...leader.reads.waiting]).toMatchObject([{ from: reader }])
    expect(group.invariants.served).toBe(0)
    group.cuts.clear()
    group.stall(reader, false)
    group.run(ELECTION_MS)
    expect(group.invariants.served).toBe(1)
  })

  it.each([
    ['an earlier term', { term: 0 }],
    ['a later term', { term: 2 }],
  ])('takes a round if its request has %s', (_, fields) => {
    const { group, lines } = scripted()
    const message = { type: 'read-request', id: 7, lease: false, ...fields } as const
    group.step(1, { type: 'message', from: 3, identity: ANY_DISK, message })
    group.send(1)
    expect(lines.join()).not.toContain('read-answer')
    group.stabilize()
    expect(lines.at(-1)).toContain('1 → 3 read-answer id=7 index=1')
  })

  it('does not share the answer to a request that was sent before it began', () => {
    const { group, lines } = scripted()
    group.step(3, READ)
    group.send(3)
    group.propose(1, 'sold')
    group.deliver([1])
    group.stabilize([1, 2])
    group.step(3, READ)
    group.stabilize()
    const served = lines.filter((line) => line.includes('may read'))
    expect(served).toEqual(['3 may read at 1', '3 may read at 2'])
  })
})
