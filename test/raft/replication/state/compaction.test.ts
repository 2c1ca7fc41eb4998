/** How long a leader keeps a replaced snapshot for a follower that is still taking it. */
import { describe, expect, it } from 'vitest'
import { Compaction, type CompactionSetup } from '../../../../src/raft/replication/state/compaction.ts'

const DUE_BYTES = 1_000
const SENT_ID = 7

/** A leader that has taken a new snapshot in the middle of a transfer. */
function keeping() {
  const clock = { nowMs: 0 }
  const follower = { state: 'snapshot', transfer: { id: SENT_ID, next: 1 }, answeredMs: 0 }
  const disk = { kept: [] as readonly number[] }
  const setup = {
    updater: { isInBlock: false },
    raft: {
      followers: new Map([[2, follower]]),
      tuning: { electionTimeoutMs: 1_000 },
      pace: { peers: new Map(), syncMs: 0, syncedMs: 0 },
      log: { base: { index: 0 } },
    },
    storage: {
      plan: () => undefined,
      keepSnapshots: (ids: readonly number[]) => (disk.kept = ids),
      leaveSegment: (done: () => void) => done(),
      shrink: (done: () => void) => done(),
    },
    writer: { isReady: true, isWriting: false, take: (_: boolean, done: (outcome: object) => void) => done({}) },
    scheduler: { now: () => clock.nowMs },
    snapshotBytes: DUE_BYTES,
    run: () => undefined,
  }
  const compaction = new Compaction(setup as unknown as CompactionSetup)
  compaction.take(() => undefined)
  expect(disk.kept).toEqual([SENT_ID])
  return { compaction, follower, disk, clock }
}

describe('a snapshot that a follower is taking', () => {
  it('is kept until the log behind it is four times the due size, also across later snapshots', () => {
    const { compaction, disk } = keeping()
    for (let round = 0; round < 3; round++) {
      compaction.onGrown(DUE_BYTES)
      compaction.take(() => undefined)
    }
    compaction.onGrown(DUE_BYTES - 1)
    expect(disk.kept).toEqual([SENT_ID])
    compaction.onGrown(1)
    expect(disk.kept).toEqual([])
  })

  it.each<[string, (leader: ReturnType<typeof keeping>) => unknown]>([
    ['the disk is short', ({ compaction }) => compaction.onMeasured({ roomBytes: 0, stepBytes: 100 })],
    ['the transfer has ended', ({ follower }) => (follower.state = 'replicate')],
    ['the follower is silent', ({ clock }) => (clock.nowMs = 1_001)],
    ['the log is compacted', ({ compaction }) => compaction.compact(() => undefined)],
  ])('is released when %s', (_, change) => {
    const leader = keeping()
    leader.compaction.check()
    expect(leader.disk.kept).toEqual([SENT_ID])
    change(leader)
    leader.compaction.check()
    expect(leader.disk.kept).toEqual([])
  })
})
