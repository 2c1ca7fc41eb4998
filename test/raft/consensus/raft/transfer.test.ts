/** A handover of the lead that begins at each moment of a change of members. */
import { describe, expect, it } from 'vitest'
import { RaftLog } from '../../../../src/raft/consensus/raft/raft-log.ts'
import { createRaft } from '../../../../src/raft/consensus/raft/raft-state.ts'
import { nextTimerMs, stepRaft } from '../../../../src/raft/consensus/raft/raft.ts'
import { ScriptGroup } from './script-group.ts'
import { TestGroup } from './test-group.ts'

const CORE = { stepRaft, nextTimerMs, createRaft, RaftLog }
const NEWCOMER = { pid: 4, endpoint: 'inproc://4' }
const DELAYS_MS = Array.from({ length: 20 }, (_, index) => 2 * index)

describe.each([
  ['adds a member', [NEWCOMER], false],
  ['removes a follower', [], true],
  ['exchanges a follower', [NEWCOMER], true],
] as const)('a change that %s', (_, add, removes) => {
  function begin(delayMs: number) {
    const group = new TestGroup(CORE, 3, 1 + delayMs, {}, 1)
    group.run(5_000)
    const leader = group.leader!.pid
    const [target, follower] = [1, 2, 3].filter((pid) => pid !== leader) as [number, number]
    const remove = removes ? [follower] : []
    const voters = [1, 2, 3, ...add.map(({ pid }) => pid)].filter((pid) => !remove.includes(pid))
    group.change(leader, { add, remove })
    group.run(delayMs)
    group.step(leader, { type: 'transfer', to: target })
    return { group, leader, target, changed: { voters, outgoing: [], target: [] } }
  }

  it('lets the target win at once, and ends under it', () => {
    for (const delayMs of DELAYS_MS) {
      const { group, target, changed } = begin(delayMs)
      group.run(300)
      expect(group.leader?.pid, `after ${delayMs} ms`).toBe(target)
      group.run(1_000)
      expect(group.membership).toMatchObject(changed)
    }
  })

  it('goes on if the target never hears that it should stand', () => {
    for (const delayMs of DELAYS_MS) {
      const { group, leader, changed } = begin(delayMs)
      const step = group.step.bind(group)
      group.step = (pid, event) => {
        if (event.type !== 'message' || event.message.type !== 'timeout-now') step(pid, event)
      }
      group.run(2_000)
      expect(group.leader?.pid).toBe(leader)
      expect(group.membership, `after ${delayMs} ms`).toMatchObject(changed)
    }
  })
})

it('a handover that fails appends what was proposed meanwhile, in order and up to the limit', () => {
  const tuning = { uncommittedBytesMax: 5_000 }
  const script = new ScriptGroup({ voters: [1, 2, 3], learners: [], index: 0, tuning })
  script.step(1, { type: 'campaign' })
  script.stabilize()
  const raft = script.raft(1)
  const { index } = raft.log.last
  script.step(1, { type: 'transfer', to: 2 })
  for (const letter of 'abcde') script.propose(1, letter.repeat(2_000))
  script.propose(1, 'r')
  expect(raft.log.last.index).toBe(index)
  stepRaft(raft, { type: 'heard', pid: 3 }, { nowMs: 2_000, random: () => 0 })
  const blocks = raft.log.blocksFrom(index + 1, Infinity)!
  expect(blocks.map(({ bytes }) => String.fromCharCode(bytes.at(-1)!)).join('')).toBe('abcr')
})

it('what a successful handover has held is not appended in a later term of the former leader', () => {
  const script = new ScriptGroup({ voters: [1, 2, 3], learners: [], index: 0, tuning: {} })
  script.step(1, { type: 'campaign' })
  script.stabilize()
  script.step(1, { type: 'transfer', to: 2 })
  script.propose(1, 'a')
  script.stabilize()
  const raft = script.raft(1)
  const { index } = raft.log.last
  script.step(2, { type: 'transfer', to: 1 })
  script.stabilize()
  expect([raft.role, raft.log.last.index]).toEqual(['leader', index + 1])
})
