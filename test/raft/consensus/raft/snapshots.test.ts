/** A leader that sends a snapshot over a slow link, and takes later ones meanwhile. */
import { describe, expect, it } from 'vitest'
import { createProgress } from '../../../../src/raft/consensus/raft/progress.ts'
import type { RaftEffect } from '../../../../src/raft/consensus/raft/raft-state.ts'
import { notePeer } from '../../../../src/raft/consensus/raft/pace.ts'
import * as snapshots from '../../../../src/raft/consensus/raft/snapshots.ts'
import { ScriptGroup } from './script-group.ts'

const [PART, SIZE] = [10, 1_000]

/** The leader has the snapshot 5, and begins to send it to replica 3. The id of a snapshot is its index. */
function sending() {
  const script = new ScriptGroup({ voters: [1, 2, 3], learners: [], index: 0, tuning: {} })
  script.step(1, { type: 'campaign' })
  for (let count = 0; count < 10; count++) {
    script.stabilize([1, 2])
    script.propose(1, 'a')
  }
  const raft = script.raft(1)
  Object.assign(raft.tuning, { appendBytesMax: PART, inFlightBytesMax: PART })
  const progress = createProgress(1, 0, raft.round)
  raft.followers.set(3, progress)
  const effectsOf = (work: (effects: RaftEffect[]) => void, effects: RaftEffect[] = []) => (work(effects), effects)
  const leader = {
    raft,
    progress,
    /** Returns the last index that the log has forgotten. */
    take(id: number, keptIds: number[] = []) {
      const snapshot = { id, last: { index: id, term: raft.term }, membership: raft.membership, bytes: id === 5 ? SIZE : 2 * PART }
      snapshots.onSnapshotTaken(raft, { type: 'snapshot-taken', snapshot, keptIds }, [])
      return raft.log.base.index
    },
    /** Returns the next part as `id@offset`. */
    next(nowMs = 0, isReadable = true) {
      const [read] = effectsOf((effects) => snapshots.sendSnapshot(raft, 3, progress, nowMs, effects))
      if (read?.type !== 'read-snapshot') return undefined
      const event = { ...read, type: 'snapshot-read', bytes: new Uint8Array(isReadable ? read.bytes : 0) } as const
      const [sent] = effectsOf((effects) => snapshots.onSnapshotRead(raft, event, effects))
      if (sent?.type !== 'send' || sent.message.type !== 'snapshot-part') return undefined
      const { id, last, size, offset } = sent.message
      expect([last.index, size]).toEqual([id, id === 5 ? SIZE : 2 * PART])
      return `${id}@${offset}`
    },
    answer: (offset: number, nowMs = 0) =>
      snapshots.onSnapshotAnswer(raft, 3, { type: 'snapshot-answer', term: raft.term, id: 5, offset }, { nowMs, random: () => 0 }),
    fill(nowMs = 0) {
      while (leader.next(nowMs) !== undefined) continue
    },
    /** The follower answers a heartbeat that has left after all parts so far. */
    answerHeartbeat: () => (progress.round = ++raft.round),
  }
  leader.take(5)
  expect(leader.next()).toBe('5@0')
  return leader
}

describe('a snapshot that is being sent', () => {
  it('goes on with the log behind it, however many later ones are taken', () => {
    const leader = sending()
    expect([6, 7, 8].map((id) => [leader.take(id, [5]), leader.next()])).toEqual([10, 20, 30].map((offset) => [5, `5@${offset}`]))
    leader.answer(40)
    expect(leader.progress.transfer?.acknowledged).toBe(40)
    snapshots.checkTransfer(leader.raft, leader.progress, 5)
    expect([leader.progress.state, leader.take(9)]).toEqual(['replicate', 8])
  })

  it('goes on where its connection broke, also if it was replaced', () => {
    const leader = sending()
    leader.take(6, [5])
    leader.fill()
    leader.answer(30)
    leader.progress.state = 'probe'
    expect([leader.next(), leader.next()]).toEqual(['5@30', '5@40'])
  })

  it.each<[string, (leader: ReturnType<typeof sending>) => unknown]>([
    ['it is not kept', (leader) => leader.take(7, [6])],
    ['the log behind it is compacted', (leader) => (leader.take(7, [5]), snapshots.compactFully(leader.raft, []))],
    ['its file is gone', (leader) => (leader.take(7, [5]), leader.next(0, false))],
  ])('gives way to the latest one if %s', (_, change) => {
    const leader = sending()
    leader.take(6, [5])
    change(leader)
    expect([leader.next(), leader.next(), leader.next()]).toEqual(['7@0', '7@10', undefined])
  })

  it('has a window on its way, which each answer moves', () => {
    const leader = sending()
    leader.fill()
    const { next } = leader.progress.transfer!
    expect(next).toBe(8 * PART)
    leader.answer(PART)
    expect([leader.next(), leader.next()]).toEqual([`5@${next}`, undefined])
  })

  it('is repeated only an election timeout after a later heartbeat has passed it', () => {
    const leader = sending()
    leader.answerHeartbeat()
    leader.answer(PART)
    leader.fill()
    expect(leader.next(50_000)).toBeUndefined()
    leader.answerHeartbeat()
    expect([leader.next(50_999), leader.next(51_000)]).toEqual([undefined, '5@10'])
    leader.fill(51_000)
    expect(leader.next(60_000)).toBeUndefined()
  })

  it('is repeated later where the disk of the follower is slow', () => {
    const leader = sending()
    leader.fill()
    notePeer(leader.raft, 3, { roundTripMs: 0, syncMs: 500, hindrance: undefined }, 0)
    leader.answerHeartbeat()
    expect([leader.next(4_999), leader.next(5_000)]).toEqual([undefined, '5@0'])
  })

  it('begins again for a follower that has acknowledged all of it, and has lost it', () => {
    const leader = sending()
    leader.answer(SIZE + 1)
    expect(leader.progress.transfer?.acknowledged).toBe(0)
    leader.answer(SIZE)
    leader.answerHeartbeat()
    expect([leader.next(999), leader.next(1_000)]).toEqual([undefined, '5@0'])
  })
})
