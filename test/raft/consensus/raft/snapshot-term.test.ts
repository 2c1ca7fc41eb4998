import { ENTRY_KIND, encodeEntries } from '../../../../src/raft/consensus/log/entries.ts'
import { expect, it } from 'vitest'
import { RaftLog } from '../../../../src/raft/consensus/raft/raft-log.ts'
import { createRaft } from '../../../../src/raft/consensus/raft/raft-state.ts'
import { ScriptGroup } from './script-group.ts'

it.each([[[3]], [[2, 1]]])(
  'a replica whose snapshot is ahead of its term ignores a former leader (blocks of %j)',
  (counts) => {
    const script = new ScriptGroup({
      voters: [1, 2, 3, 4, 5],
      learners: [],
      index: 0,
      tuning: { checkQuorum: false },
    })
    script.step(1, { type: 'campaign' })
    script.stabilize()
    const { term, votedFor, identity, tuning } = script.raft(5)
    script.step(2, { type: 'campaign' })
    script.stabilize([2, 3, 4])
    script.propose(2, 'x')
    script.stabilize([2, 3, 4])
    script.deliver([1, 5], true)
    const { last, membership } = script.raft(2).log
    expect([script.raft(2).commitIndex, last.term]).toEqual([last.index, term + 1])
    // 5 saved the snapshot of 2, and crashed before it had written the term.
    const saved = {
      identity,
      term,
      votedFor,
      recovering: undefined,
      log: new RaftLog(last, membership),
      snapshot: { id: 1, last, membership, bytes: 10 },
    }
    Object.assign(script.raft(5), createRaft(5, saved, tuning, { nowMs: 0, random: () => 0.9 }))
    const block = (count: number) => ({
      count,
      bytes: encodeEntries(
        Array.from({ length: count }, () => ({
          kind: ENTRY_KIND.command,
          payload: new Uint8Array(1),
        })),
      ),
    })
    script.step(1, { type: 'propose', proposals: counts.map(block) })
    script.stabilize([1, 5])
    expect(script.raft(5).log.last).toEqual(last)
  },
)
