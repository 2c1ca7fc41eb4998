/** How measured round trips and syncs lengthen the waits of a replica. The election timeout is 1 s. */
import { describe, expect, it } from 'vitest'
import { extendElection, hindranceOf } from '../../../../src/raft/consensus/raft/election.ts'
import { stepsDownAtMs } from '../../../../src/raft/consensus/raft/leadership.ts'
import { notePeer, noteSync, ownSyncMs, slackMs, staggerMs } from '../../../../src/raft/consensus/raft/pace.ts'
import type { Raft, RaftEvent } from '../../../../src/raft/consensus/raft/raft-state.ts'
import { stepRaft } from '../../../../src/raft/consensus/raft/raft.ts'
import { postponeElection } from '../../../../src/raft/consensus/raft/roles.ts'
import { stallsAtMs } from '../../../../src/raft/consensus/raft/writes.ts'
import { ScriptGroup } from './script-group.ts'
import { ANY_DISK } from './test-group.ts'

const pace = (roundTripMs: number, syncMs = 0) => ({ roundTripMs, syncMs, hindrance: undefined })
const at = (nowMs: number) => ({ nowMs, random: () => 0 })
const step = (raft: Raft, event: RaftEvent, nowMs: number) => stepRaft(raft, event, at(nowMs))
const fresh = () => new ScriptGroup({ voters: [1, 2, 3], learners: [], index: 0, tuning: {} })

function ledByOne() {
  const script = fresh()
  script.step(1, { type: 'campaign' })
  script.stabilize()
  return script
}

describe('the measurements', () => {
  it.each([
    [19, 49, 49, 0],
    [20, 0, 0, 40],
    [0, 50, 0, 200],
    [300, 100, 500, 2_600],
    [300, 500, 100, 2_600],
    [100, 100, 0, 600],
    [99_000, 0, 99_000, 60_000],
  ])('a round trip of %i ms, and syncs of %i ms there and %i ms here, add %i ms to an election', (trip, there, here, ms) => {
    const raft = fresh().raft(1)
    notePeer(raft, 2, pace(trip, there), 0)
    notePeer(raft, 3, pace(trip / 2, there / 2), 0)
    noteSync(raft, here, 0)
    expect(slackMs(raft, 0)).toBe(ms)
  })

  it('are forgotten after 30 timeouts, and at once when a peer is quick again', () => {
    const raft = fresh().raft(1)
    notePeer(raft, 2, pace(100), 1_000)
    noteSync(raft, 100, 2_000)
    expect([30_999, 31_000, 31_999, 32_000].map((nowMs) => slackMs(raft, nowMs))).toEqual([600, 400, 400, 0])
    notePeer(raft, 2, { ...pace(0), hindrance: 'disk-full' }, 2_000)
    expect(raft.pace.peers.get(2)?.hindrance).toBe('disk-full')
    notePeer(raft, 2, undefined, 2_000)
    expect(raft.pace.peers.size).toBe(0)
  })

  it('halve with each quick sync, and count the syncs in a row that take over 250 ms', () => {
    const raft = fresh().raft(1)
    const after = [251, 800, 1, 1, 250, 300].map((ms) => (noteSync(raft, ms, 0), [ownSyncMs(raft, 0), raft.pace.slowSyncs]))
    expect(after).toEqual([[251, 1], [800, 2], [400, 0], [200, 0], [250, 0], [300, 1]])
  })

  it('take a stall for the pace only if a further, empty write is slow too', () => {
    const after = (ms: number) => {
      const script = ledByOne()
      const raft = script.raft(1)
      script.propose(1, 'a')
      const effects = step(raft, { type: 'written', number: raft.lastWrite }, 30_000)
      expect(effects).toContainEqual({ type: 'write', write: expect.objectContaining({ blocks: [] }) })
      step(raft, { type: 'written', number: raft.lastWrite }, 30_000 + ms)
      return [ownSyncMs(raft, 30_000 + ms), raft.writesInFlight.length]
    }
    expect([after(1), after(5_000)]).toEqual([[0, 0], [5_000, 0]])
  })

  it('take a sync from when the disk was free for it', () => {
    const script = ledByOne()
    const raft = script.raft(1)
    for (const text of 'ab') script.propose(1, text)
    step(raft, { type: 'written', number: raft.lastWrite - 1 }, 400)
    step(raft, { type: 'written', number: raft.lastWrite }, 700)
    expect(ownSyncMs(raft, 700)).toBe(300)
    step(raft, { type: 'written', number: raft.lastWrite }, 800)
    expect(ownSyncMs(raft, 800)).toBe(300)
  })
})

describe('on a slow network', () => {
  it('voters are staggered by pid, without the leader that they miss', () => {
    const staggersOf = (script: ScriptGroup, event?: RaftEvent) =>
      [2, 3].map((pid) => {
        const raft = script.raft(pid)
        notePeer(raft, 1, pace(100, 900), 0)
        noteSync(raft, 50, 0)
        if (event === undefined) return staggerMs(raft, 0)
        step(raft, event, 10)
        return raft.electionAtMs - 10
      })
    expect([staggersOf(fresh()), staggersOf(ledByOne()), staggersOf(ledByOne(), { type: 'peer-lost', pid: 1 })]).toEqual([[250, 500], [0, 250], [0, 250]])
  })

  it('an election gets more time and never less, and a heartbeat gets only the stagger', () => {
    const [electing, following] = [fresh().raft(3), ledByOne().raft(3)]
    const { electionAtMs } = electing
    extendElection(electing, 9_000)
    expect(electing.electionAtMs).toBe(electionAtMs)
    for (const raft of [electing, following]) {
      notePeer(raft, 1, pace(100), 0)
      postponeElection(raft, at(0))
    }
    expect([electing.electionAtMs, following.electionAtMs]).toEqual([1_600, 1_200])
    expect([0, 5_000].map((nowMs) => (extendElection(electing, nowMs), electing.electionAtMs))).toEqual([1_600, 5_600])
  })

  it('a vote gets its whole time when the pre-vote is won, and again when the disk lets it leave', () => {
    const raft = fresh().raft(1)
    step(raft, { type: 'timer' }, 5_000)
    const message = { type: 'vote-answer', preVote: true, election: 1, term: 0, granted: true } as const
    step(raft, { type: 'message', from: 2, identity: ANY_DISK, message, pace: pace(1_000) }, 6_000)
    expect([raft.role, raft.electionAtMs]).toEqual(['candidate', 8_000])
    step(raft, { type: 'written', number: raft.lastWrite }, 6_500)
    expect(raft.electionAtMs).toBe(10_500)
  })

  it('a replica that has just lost its leader tries again soon, staggered by its pid, for as long as an election takes', () => {
    const retryAfter = (nowMs: number) => {
      const raft = ledByOne().raft(3)
      notePeer(raft, 2, pace(500), 0)
      step(raft, { type: 'peer-lost', pid: 1 }, 0)
      step(raft, { type: 'timer' }, nowMs)
      return raft.electionAtMs - nowMs
    }
    expect(retryAfter(1_999)).toBeGreaterThan(1_000)
    expect(retryAfter(1_999)).toBeLessThan(1_250)
    expect(retryAfter(2_000)).toBeGreaterThan(2_000)
  })

  it('a leader waits one round trip longer for its quorum, and a part of a message counts as an answer', () => {
    const raft = ledByOne().raft(1)
    notePeer(raft, 2, pace(300), 0)
    expect(stepsDownAtMs(raft, 0)).toBe(1_300)
    step(raft, { type: 'heard', pid: 2 }, 700)
    expect(stepsDownAtMs(raft, 700)).toBe(2_000)
  })

  it('a part of a message postpones an election only if it is from the leader', () => {
    const raft = ledByOne().raft(2)
    const after = [3, 1].map((pid) => (step(raft, { type: 'heard', pid }, 950), [raft.leaderSeenMs, raft.electionAtMs]))
    expect(after).toEqual([[0, 1_900], [950, 1_950]])
  })

  it.each([
    [100, 1],
    [10_000, 0],
  ])('a probe of %i bytes is repeated %i times with a heartbeat', (bytes, times) => {
    const script = ledByOne()
    script.step(1, { type: 'peer-lost', pid: 2 })
    script.propose(1, 'x'.repeat(bytes))
    const effects = step(script.raft(1), { type: 'timer' }, 100)
    const probes = effects.filter((one) => one.type === 'send' && one.to === 2 && 'blocks' in one.message && one.message.blocks.length > 0)
    expect(probes).toHaveLength(times)
  })
})

describe('a disk', () => {
  it('stalls after diskStallMs, or later where the other disks are as slow, and then its leader resigns', () => {
    const script = ledByOne()
    const raft = script.raft(1)
    expect(stallsAtMs(raft, 0)).toBe(Infinity)
    script.propose(1, 'a')
    expect([hindranceOf(raft, 1_999), hindranceOf(raft, 2_000)]).toEqual([undefined, 'disk-stalled'])
    notePeer(raft, 2, pace(0, 1_000), 0)
    const roles = [4_999, 5_000].map((nowMs) => {
      raft.followers.get(2)!.answeredMs = nowMs
      step(raft, { type: 'timer' }, nowMs)
      return raft.role
    })
    expect(roles).toEqual(['leader', 'follower'])
  })

  it.each([
    [{ isExcluded: true, disk: 'full' }, 'excluded'],
    [{ disk: 'full', recovering: {} }, 'disk-full'],
    [{ recovering: {} }, 'recovering'],
  ])('with %j hinders its replica as %s', (state, hindrance) => {
    expect(hindranceOf(Object.assign(fresh().raft(1), state), 0)).toBe(hindrance)
  })
})
