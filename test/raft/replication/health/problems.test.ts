/** When the states and warnings of a replica begin and end, and what it counts and announces. */
import { describe, expect, it } from 'vitest'
import { ClusterError } from '../../../../src/common/model/cluster-error.ts'
import { notePeer, noteSync } from '../../../../src/raft/consensus/raft/pace.ts'
import { replicasOfNode } from '../../../../src/raft/replication/admin/node-replicas.ts'
import { type ConditionSource, ReplicaCondition } from '../../../../src/raft/replication/health/replica-condition.ts'
import { ReplicaProblems } from '../../../../src/raft/replication/health/replica-problems.ts'
import { type ReplicationState, TICK_MS } from '../../../../src/raft/replication/health/replication-state.ts'
import type { RunningReplica } from '../../../../src/raft/replication/replica-driver.ts'
import { servicesOf } from '../../../../src/common/ports/node-services.ts'
import { simulate } from '../../../../src/testing.ts'
import { ScriptGroup } from '../../consensus/raft/script-group.ts'

const GIB = 2 ** 30

/** A replica of a group that 1 leads. */
function watched(pid = 1) {
  const script = new ScriptGroup({ voters: [1, 2, 3], learners: [], index: 0, tuning: {} })
  script.step(1, { type: 'campaign' })
  script.stabilize()
  const raft = script.raft(pid)
  const state = { nowMs: 0, movedMs: -Infinity, free: Infinity, total: Infinity, measured: 0, hangs: false }
  const [differing, logged] = [new Set<number>(), [] as string[]]
  const space = (done: (free: number, total: number) => void) => (state.measured++, state.hangs || done(state.free, state.total))
  const replica = { raft, link: state, scheduler: { now: () => state.nowMs }, storage: { space } }
  const problems = new ReplicaProblems(replica as unknown as RunningReplica, { differs: (one) => differing.has(one), log: (text) => logged.push(text) })
  const types = () => problems.warnings().map(({ type }) => type)
  const run = (ms: number, replicationState: ReplicationState = 'current') => {
    for (let left = ms; left > 0; left -= TICK_MS) {
      state.nowMs += TICK_MS
      problems.tick(replicationState)
    }
    return problems
  }
  run(TICK_MS)
  return { script, raft, state, differing, logged, problems, types, run }
}

describe('a replica', () => {
  it.each<[string, number, (one: ReturnType<typeof watched>) => unknown]>([
    ['by default', 5_000, () => undefined],
    ['with a long election timeout', 9_000, ({ raft }) => Object.assign(raft.tuning, { electionTimeoutMs: 3_000 })],
    ['with long round trips', 7_000, ({ raft }) => notePeer(raft, 2, { roundTripMs: 1_000, syncMs: 0, hindrance: undefined }, 0)],
    ['while a slow link carries entries', 60_000, ({ state }) => (state.movedMs = Infinity)],
    ['once a slow link has been silent for 5 s', 14_500, ({ state }) => (state.movedMs = 10_000)],
  ])('is stalled %s after %i ms without a commit, and until the next one', (_, ms, change) => {
    const one = watched()
    change(one)
    one.script.propose(1, 'a')
    expect([one.run(ms - TICK_MS).isStalled, one.run(TICK_MS).isStalled]).toEqual([false, true])
    expect(one.problems.describe('stalled')).toContain(` ${Math.floor(ms / 1_000)} s`)
    one.script.stabilize()
    one.script.propose(1, 'b')
    expect([one.problems.isStalled, one.run(TICK_MS).isStalled]).toEqual([false, false])
  })

  it('is not stalled while it is idle, or catching up', () => {
    const { script, run } = watched(2)
    expect(run(6_000).isStalled).toBe(false)
    script.propose(1, 'a')
    script.send(1)
    script.deliver([2])
    expect([run(6_000, 'behind').isStalled, run(6_000).isStalled]).toEqual([false, true])
  })

  it('warns of one write that takes 5 s, logs that once, and dates each such warning anew', () => {
    const { script, raft, run, logged, types } = watched()
    for (const round of [1, 2]) {
      script.propose(1, 'a')
      expect(run(5_000).warnings()).toEqual([])
      expect(run(TICK_MS).warnings()).toMatchObject([{ type: 'disk-stalled', ageMs: 0 }])
      expect(run(2_000).warnings()).toMatchObject([{ ageMs: 2_000, problem: expect.stringContaining(' 7 s') }])
      expect(logged).toHaveLength(round)
      script.stabilize()
    }
    script.propose(1, 'a')
    raft.disk = 'full'
    run(6_000)
    expect(types()).toEqual([])
  })

  it('warns of three slow syncs in a row, until a quick one or a long pause', () => {
    const { raft, run, types } = watched()
    expect([300, 300, 300, 1, 300, 300, 300].map((ms) => (noteSync(raft, ms, 0), types().join()))).toEqual(['', '', 'disk-slow', '', '', '', 'disk-slow'])
    expect(run(30_000).warnings()).toEqual([])
  })

  it.each([
    [5 * GIB, 0, GIB / 2],
    [100 * GIB, 0, GIB],
    [100 * GIB, 3 * GIB, 3 * GIB],
  ])('on a disk of %i bytes with a snapshot of %i warns below %i free bytes', (total, bytes, free) => {
    const { raft, state, run, types, logged, problems } = watched()
    Object.assign(raft, { snapshot: { bytes } })
    expect(problems.freeBytes).toBeUndefined()
    const after = [free, free - 1, free - 1, free].map((left, at) => {
      Object.assign(state, { free: left, total })
      run(at === 0 ? 10_000 : 2_000)
      return types().join()
    })
    expect([after, logged.length, problems.freeBytes]).toEqual([['', 'disk-nearly-full', 'disk-nearly-full', ''], 1, free])
  })

  it('measures a roomy disk rarely, and does not ask a hanging one again', () => {
    const { state, run } = watched()
    run(20_000)
    expect(state.measured).toBe(3)
    state.hangs = true
    run(60_000)
    expect(state.measured).toBe(4)
  })

  it('warns of a failed snapshot until it has another one', () => {
    const { raft, problems, types } = watched()
    problems.onSnapshotFailed(new ClusterError('SNAPSHOT_FAILED', 'why'))
    expect(types()).toEqual(['snapshot-failed'])
    Object.assign(raft, { snapshot: { id: 1 } })
    expect(types()).toEqual([])
  })

  it('warns if one member has another state, and has diverged if a majority has', () => {
    const { differing, problems, types } = watched()
    const after = [9, 2, 3].map((pid) => (differing.add(pid), [types(), problems.isDiverged, problems.differsFrom]))
    expect(after).toEqual([[[], false, []], [['state-mismatch'], false, [2]], [[], true, [2, 3]]])
    expect(problems.describe('diverged')).toContain('2, 3')
  })

  it('shows how much of a snapshot has arrived, unless its state says more', () => {
    const { raft, problems } = watched(2)
    expect(problems.describe('behind')).toBeUndefined()
    Object.assign(raft, { receiving: { from: 1, arrived: 2 ** 19, size: 2 ** 21 } })
    expect((['behind', 'cut-off', 'stalled', 'disk-full'] as const).map((state) => /0\.5 of 2\.0/.test(`${problems.describe(state)}`))).toEqual([true, false, false, false])
  })
})

it('the condition of a replica counts each term once, announces each change once, and dates its state', () => {
  simulate({ peers: 1 }, (world) =>
    world.as(1, (mailbox) => {
      const { raft, state, problems } = watched()
      const figures = () => ({ group: 's', leaderCommit: raft.commitIndex + 4 })
      const source = { mailbox, group: 's', nowMs: () => state.nowMs, raft: () => raft, problems: () => problems, figures }
      const condition = new ReplicaCondition(source as unknown as ConditionSource)
      const totals = () => Object.fromEntries(servicesOf(mailbox)!.tallies!.report().map(({ type, total }) => [type, total]))
      const [logged, events] = [[] as string[], [] as string[]]
      replicasOfNode(mailbox).logEvents.subscribe(({ type }) => logged.push(type))
      condition.events.subscribe(({ type }) => events.push(type))
      expect(totals()).toMatchObject({ election: 0, 'leader-changed': 0, 'state-repaired': 0 })
      state.nowMs += 30
      expect(condition.report().stateAgeMs).toBe(30)

      const terms = [['candidate', 1], ['candidate', 1], ['candidate', 2], ['leader', 2, 1], ['follower', 2], ['follower', 2, 1], ['follower', 3, 1]] as const
      for (const [role, term, leader] of terms) condition.setStatus({ ...raft.status, role, term, leader })
      condition.replicationState.next('current')
      expect(condition.report().stateAgeMs).toBe(0)
      for (const announce of ['announceNewState', 'announce'] as const) {
        condition[announce]()
        state.nowMs += 20
      }
      expect(logged.splice(0)).toEqual(['leader', 'members', 'state'])
      expect(condition.report()).toMatchObject({ state: 'current', stateAgeMs: 40, leaderChanges: 2, commitLag: 4 })

      for (const pid of [2, 2, 3]) condition.onIgnored(pid, 'other-group')
      condition.emit({ type: 'state-repaired', pid: 2, index: 1 } as never)
      expect([events, logged.splice(0)]).toEqual([1, 2].map(() => ['message-ignored', 'message-ignored', 'state-repaired']))
      expect(totals()).toMatchObject({ election: 2, 'leader-changed': 2, 'message-ignored': 3, 'state-repaired': 1 })

      raft.disk = 'full'
      expect(condition.report().state).toBe('disk-full')
      condition.setFailure(new ClusterError('STORAGE_FAILED', 'why'))
      expect([condition.report(), logged]).toMatchObject([{ state: 'failed', leader: undefined, problem: expect.stringContaining('why') }, ['leader', 'state']])
    }),
  )
})
