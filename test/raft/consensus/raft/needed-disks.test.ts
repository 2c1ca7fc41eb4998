/** A disk sets the pace only if the quorum needs it. The election timeout is 1 s. */
import { describe, expect, it } from 'vitest'
import { notePeer, noteSync } from '../../../../src/raft/consensus/raft/pace.ts'
import type { Raft, RaftEvent } from '../../../../src/raft/consensus/raft/raft-state.ts'
import { nextTimerMs, stepRaft } from '../../../../src/raft/consensus/raft/raft.ts'
import { bestFollower } from '../../../../src/raft/consensus/raft/transfer.ts'
import { stallsAtMs } from '../../../../src/raft/consensus/raft/writes.ts'
import { ScriptGroup } from './script-group.ts'
import { ANY_DISK } from './test-group.ts'

const disk = (syncMs: number) => ({ roundTripMs: 0, syncMs, hindrance: undefined })
const step = (raft: Raft, event: RaftEvent, nowMs: number) =>
  stepRaft(raft, event, { nowMs, random: () => 0 })
const groupOf = (voters: number[]) =>
  new ScriptGroup({ voters, learners: [], index: 0, tuning: {} })

function ledByOne(voters: number[]) {
  const script = groupOf(voters)
  script.step(1, { type: 'campaign' })
  script.stabilize()
  return script
}

describe('a leader', () => {
  it.each([
    ['is slow and alone', 1_500, [], 7_500],
    ['is slow, beside a follower that may reach more replicas', 1_500, [0, 'lost'], 2_000],
    ['is slow beside a quick quorum', 1_500, [0, 0], 2_000],
    ['is slow beside a quick quorum and a slow follower', 1_500, [0, 0, 0, 8_000], 2_000],
    ['is alone, but was quick', 1, [], 2_000],
  ] as const)('whose disk %s', (_, ownMs, others, stallsMs) => {
    const script = ledByOne([1, ...others.map((_, at) => at + 2)])
    const raft = script.raft(1)
    noteSync(raft, ownMs, 0)
    for (const [at, syncMs] of others.entries()) {
      if (syncMs === 'lost') step(raft, { type: 'peer-lost', pid: at + 2 }, 0)
      else notePeer(raft, at + 2, disk(syncMs), 0)
    }
    script.propose(1, 'a')
    expect(stallsAtMs(raft, 0)).toBe(stallsMs)
  })

  it('that has resigned still votes, and gives that election its time', () => {
    const script = ledByOne([1, 2, 3])
    const raft = script.raft(1)
    noteSync(raft, 1_500, 0)
    script.propose(1, 'a')
    step(raft, { type: 'timer' }, 2_000)
    expect([raft.role, stallsAtMs(raft, 2_000), raft.electionAtMs]).toEqual([
      'follower',
      7_500,
      9_000,
    ])
  })

  it('hands over to the quicker of two equal followers', () => {
    const raft = ledByOne([1, 2, 3]).raft(1)
    notePeer(raft, 2, disk(3_000), 0)
    expect(bestFollower(raft, 0)).toBe(3)
  })

  it.each([2, 3])('holds no writes for a silent target, although disk %i is slow', (slow) => {
    const script = ledByOne([1, 2, 3])
    const raft = script.raft(1)
    notePeer(raft, slow, disk(3_000), 0)
    script.propose(1, 'a')
    const { index } = raft.log.last
    step(raft, { type: 'transfer', to: 2 }, 0)
    script.propose(1, 'b')
    expect(raft.log.last.index).toBe(index)
    step(raft, { type: 'heard', pid: 3 }, 1_000)
    expect([raft.role, raft.log.last.index]).toEqual(['leader', index + 1])
  })
})

it('a replica asks for votes while it writes a term in which it has not voted', () => {
  const raft = groupOf([1, 2, 3]).raft(1)
  const message = {
    type: 'vote-answer',
    preVote: true,
    election: 1,
    term: 4,
    granted: false,
  } as const
  step(raft, { type: 'message', from: 2, identity: ANY_DISK, message }, 5_000)
  step(raft, { type: 'timer' }, 5_001)
  expect([raft.term, raft.durableWrite, raft.role]).toEqual([4, 0, 'pre-candidate'])
})

describe('a candidate that waits for a voter with syncs of 3 s', () => {
  const message = {
    type: 'vote-answer',
    preVote: true,
    election: 1,
    term: 0,
    granted: true,
  } as const
  const answer = (raft: Raft, from: number, syncMs: number, nowMs: number) =>
    step(raft, { type: 'message', from, identity: ANY_DISK, message, pace: disk(syncMs) }, nowMs)

  function stand() {
    const raft = groupOf([1, 2, 3]).raft(1)
    step(raft, { type: 'timer' }, 5_000)
    answer(raft, 2, 3_000, 5_001)
    expect([raft.role, raft.electionAtMs]).toEqual(['candidate', 17_001])
    return raft
  }

  it('stops once it hears a quick one', () => {
    const raft = stand()
    answer(raft, 3, 0, 6_000)
    expect(raft.electionAtMs).toBe(6_500)
  })

  it('does not ask again while its own vote is being written', () => {
    const raft = stand()
    answer(raft, 3, 0, 6_000)
    step(raft, { type: 'timer' }, 6_500)
    expect(raft.role).toBe('candidate')
  })

  it('measures its own slow disk again, and asks anew once that has recovered', () => {
    const raft = stand()
    let nowMs = 6_800
    step(raft, { type: 'written', number: raft.lastWrite }, nowMs)
    while (raft.role === 'candidate') {
      nowMs = nextTimerMs(raft, nowMs)
      step(raft, { type: 'timer' }, nowMs)
      step(raft, { type: 'written', number: raft.lastWrite }, ++nowMs)
    }
    expect(nowMs).toBeLessThan(10_500)
  })
})

it('a follower keeps its slow disk free for the first election', () => {
  const raft = ledByOne([1, 2, 3]).raft(3)
  noteSync(raft, 600, -5_000)
  const { lastWrite } = raft
  step(raft, { type: 'peer-lost', pid: 1 }, 0)
  step(raft, { type: 'timer' }, 1)
  expect(raft.lastWrite).toBe(lastWrite)
})

it.each([
  ['asks again if its disk was quick', 1, 'pre-candidate'],
  ['waits if its disk is slow', 1_800, 'candidate'],
])('the target of a handover, whose vote is being written, %s', (_, syncMs, role) => {
  const raft = ledByOne([1, 2, 3]).raft(2)
  noteSync(raft, syncMs, 0)
  const message = { type: 'timeout-now', term: raft.term } as const
  step(raft, { type: 'message', from: 1, identity: ANY_DISK, message }, 0)
  expect(raft.role).toBe('candidate')
  step(raft, { type: 'timer' }, 1_000)
  expect(raft.role).toBe(role)
})

it.each([
  ['does not catch up', true, 1_000],
  ['does not stand', false, 1_750],
])('a third, slow disk holds no writes for a target that answers but %s', (_, isBehind, nowMs) => {
  const script = ledByOne([1, 2, 3])
  const raft = script.raft(1)
  notePeer(raft, 3, disk(3_000), 0)
  if (isBehind) script.propose(1, 'a')
  const { index } = raft.log.last
  step(raft, { type: 'transfer', to: 2 }, 0)
  script.propose(1, 'b')
  expect(raft.log.last.index).toBe(index)
  step(raft, { type: 'heard', pid: 2 }, nowMs)
  expect(raft.log.last.index).toBe(index + 1)
})
