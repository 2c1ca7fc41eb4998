/** The first entry of a group is the only one that is written without an election. */
import { describe, expect, it } from 'vitest'
import { list, simGroup } from './sim-group.ts'
import { RAFT_TUNING } from '../../../src/raft/consensus/raft/tuning.ts'
import { RaftInvariants } from '../../../src/testing/raft-safety/raft-invariants.ts'
import { RaftLog } from '../../../src/raft/consensus/raft/raft-log.ts'
import { type Raft, type RaftEffect, createRaft } from '../../../src/raft/consensus/raft/raft-state.ts'
import { appendBlock, emitWrite } from '../../../src/raft/consensus/raft/writes.ts'
import { membershipBlock } from '../../../src/raft/consensus/log/block.ts'
import { membershipOf } from '../../../src/raft/consensus/raft/membership.ts'
import { raftSafety } from '../../../src/testing.ts'

it.each([1, 2])(
  'a founder that could not store the first entry founds again (version %i)',
  (version) => {
    simGroup({ options: () => ({ machine: { ...list, version } }) }, (group, world) => {
      raftSafety(world)
      world.inject('cut 1>3')
      world.run(500)
      world.inject('disk 1 full')
      world.inject('restore 1>3')
      world.run(3_000)
      world.crash(1)
      world.inject('disk 1 room')
      world.restart(1)
      group.add(2, 'a')
      expect(world.pids.map((pid) => group.items(pid))).toEqual([['a'], ['a'], ['a']])
      expect(new Set(world.pids.map((pid) => group.at(pid).founding)).size).toBe(1)
    })
  },
)

describe('the checker reports a second first entry', () => {
  function founded() {
    const violations: string[] = []
    const invariants = new RaftInvariants((violation) => violations.push(violation))
    const start = (pid: number) => {
      const log = new RaftLog({ index: 0, term: 0 }, membershipOf([]))
      const identity = { replicaId: pid, incarnations: [1] }
      const saved = {
        identity,
        term: 0,
        votedFor: undefined,
        log,
        snapshot: undefined,
        recovering: undefined,
      }
      const raft = createRaft(pid, saved, RAFT_TUNING, { nowMs: 0, random: () => 0 })
      invariants.started(raft)
      return raft
    }
    const write = (raft: Raft, founding: number) => {
      const effects: RaftEffect[] = []
      appendBlock(raft, membershipBlock(1, 1, { ...membershipOf([1, 2]), version: 2, founding }))
      emitWrite(raft, 0, effects)
      invariants.stepped(raft, { type: 'peer-lost', pid: 3 }, effects, 0)
      return raft
    }
    return { violations, invariants, start, write, founder: write(start(1), 7) }
  }

  it('if the former one was durable', () => {
    const { violations, invariants, start, write, founder } = founded()
    invariants.stepped(founder, { type: 'written', number: 1 }, [], 0)
    write(start(1), 8)
    expect(violations).toContain('entry 1 of term 1 on node 1 differs from the other logs')
  })

  it('if another replica has received the former one', () => {
    const { violations, start, write } = founded()
    write(start(2), 7)
    write(start(1), 8)
    expect(violations).toEqual(['entry 1 of term 1 on node 1 differs from the other logs'])
  })

  it('if the former one arrives later', () => {
    const { violations, start, write } = founded()
    write(start(1), 8)
    write(start(2), 7)
    expect(violations).toEqual(['entry 1 of term 1 on node 2 differs from the other logs'])
  })
})
