/** Each problem of a replica shows in `health`, the metrics and `store status`, until it is cured. */
// @module-tag simulation
import { NEVER } from 'rxjs'
import { expect, it } from 'vitest'
import { diagnose, warningsOf } from '../problems/worded.ts'
import { surveyGroup } from '../../src/cli/store/survey.ts'
import { health, metricsText } from '../../src/index.ts'
import { openReplica } from '../../src/raft.ts'
import { askLocks } from '../../src/raft/replication/admin/admin-requests.ts'
import { type World, simStorage, simulate } from '../../src/testing.ts'
import { see } from '../services/flow/cluster.ts'
import { withGroup } from '../raft/store/simulated-group.ts'
import '../support/refuse-warnings.ts'

type Total = { total: number; extra?: unknown }
const add = (state: Total, by: number) => (state.total += by)
const machine = {
  initial: (): Total => ({ total: 0 }),
  apply: add,
  hash: ({ total }: Total) => total,
}
const WELL = { states: ['current', 'current', 'current'], warnings: [], findings: [] }

/** Nodes 1 to 3 are replicas, and node 4 runs `store status`. */
class Group {
  readonly replicas = new Map<number, ReturnType<typeof openReplica<Total, number, number>>>()
  freeBytes = 500 * 2 ** 20
  readonly world: World

  constructor(world: World, machineOf: (pid: number) => object) {
    this.world = world
    for (const pid of [1, 2, 3]) this.open(pid, machineOf(pid))
    world.run(3_000)
    world.as(1, () => this.replicas.get(1)!.transfer(1).subscribe())
    world.run(1_000)
  }

  open(pid: number, changes: object = {}) {
    this.world.as(pid, (node, local) => {
      const space = (done: (free: number, total: number) => void) =>
        done(pid === 3 ? this.freeBytes : 2 ** 30, 2 ** 30)
      const storage = Object.assign(simStorage(local), { space })
      this.replicas.set(
        pid,
        openReplica(node, {
          group: 'g',
          members: [1, 2, 3],
          storage,
          machine: { ...machine, ...changes },
        }),
      )
    })
  }

  restart(pid: number) {
    this.world.crash(pid)
    this.world.restart(pid)
    this.open(pid)
  }

  propose(by: number) {
    this.world.as(1, () => see(this.replicas.get(1)!.propose(by)))
  }

  /** Also checks that readiness and the metrics agree with the states and warnings. */
  after(ms: number, pids = [1, 2, 3]) {
    const { world } = this
    world.run(ms)
    const surveys = world.as(4, (node) => see(surveyGroup(node, 'g', 300)))
    const replicas = pids.map((pid) => {
      const [{ ready, replicas: all }, text] = world.as(
        pid,
        (node) => [health(node, { min: 0 }), metricsText(node)] as const,
      )
      const { state, warnings = [] } = all![0]!
      const raised = [...text.matchAll(/,(?:state|warning)="([\w-]+)"} 1$/gm)].map(
        ([, name]) => name,
      )
      expect(raised.filter((name) => name !== 'up' && name !== 'down')).toEqual([
        state,
        ...warnings.map(({ type }) => type),
      ])
      expect(ready).toBe(state === 'current')
      return { state, warnings: warnings.map(({ type }) => `${pid} ${type}`) }
    })
    world.run(400)
    const [survey] = surveys.values
    const lines = (all: { problem: string; next: string }[]) =>
      all.map(({ problem, next }) => `${problem}: ${next}`)
    const findings = lines(diagnose(survey!, (action, pid) => `${action} ${pid}`))
    return {
      states: replicas.map(({ state }) => state),
      warnings: replicas.flatMap(({ warnings }) => warnings),
      findings: [...findings, ...lines(warningsOf(survey!)).map((line) => `warning: ${line}`)],
    }
  }
}

function withReplicas(machineOf: (pid: number) => object, body: (group: Group) => void) {
  simulate({ peers: 4, connected: true }, (world) => body(new Group(world, machineOf)))
}

const wrongSum = { apply: (state: Total, by: number) => add(state, by - 1) }
const throwing = {
  apply: () => {
    throw new Error('no such field')
  },
}

it.each([
  ['another hash', (pid: number) => (pid === 3 ? wrongSum : {})],
  [
    'an apply that throws there',
    (pid: number) => ({ ...(pid === 3 && throwing), hash: undefined }),
  ],
])('a replica with %s is diverged until it runs the right build', (_, machineOf) => {
  withReplicas(machineOf, (group) => {
    expect(group.after(0)).toEqual(WELL)
    group.propose(100)
    for (const ms of [6_000, 30_000]) {
      expect(group.after(ms)).toEqual({
        states: ['current', 'current', 'diverged'],
        warnings: ['1 state-mismatch', '2 state-mismatch'],
        findings: [
          expect.stringMatching(
            /^node 3 has a different state than replicas 1, 2: .*replace 3$/,
          ),
        ],
      })
    }
    group.restart(3)
    expect(group.after(15_000)).toEqual(WELL)
  })
})

it('forgets the mismatch of a member that is removed', () => {
  withReplicas(
    (pid) => (pid === 3 ? wrongSum : {}),
    (group) => {
      group.propose(100)
      expect(group.after(6_000).warnings).toHaveLength(2)
      group.world.crash(3)
      group.world.as(1, () =>
        group.replicas
          .get(1)!
          .change({ remove: [3] })
          .subscribe(),
      )
      expect(group.after(3_000, [1, 2])).toEqual({ ...WELL, states: ['current', 'current'] })
    },
  )
})

it('blames neither of two replicas that differ while the third is down', () => {
  withReplicas(
    (pid) => (pid === 3 ? wrongSum : {}),
    (group) => {
      group.world.crash(2)
      group.propose(100)
      const { states, findings } = group.after(6_000, [1, 3])
      expect(states).toEqual(['current', 'current'])
      expect(findings).toContainEqual(expect.stringMatching(/^nodes 1 and 3 have different states/))
    },
  )
})

it('a leader that commits nothing is stalled', () => {
  withReplicas(
    () => ({}),
    (group) => {
      for (const pid of [2, 3]) group.world.inject(`disk ${pid} stall`)
      group.propose(1)
      expect(group.after(3_000).states[0]).toBe('current')
      const { states, findings } = group.after(4_000)
      expect(states[0]).toBe('stalled')
      expect(findings[0]).toMatch(/^the leader, node 1, has committed nothing for \d s.*disks/)
      for (const pid of [2, 3]) group.world.inject(`disk ${pid} run`)
      expect(group.after(2_000)).toEqual(WELL)
    },
  )
})

it('warns from a failed snapshot until one succeeds', () => {
  const apply = (state: Total, by: number) => (
    (state.extra = by < 0 ? Symbol() : 0),
    add(state, by)
  )
  withReplicas(
    () => ({ apply }),
    (group) => {
      const snapshotAfter = (by: number) => {
        group.propose(by)
        group.world.run(100)
        group.world.as(2, () => see(group.replicas.get(2)!.snapshot()))
        return group.after(10_000)
      }
      expect(snapshotAfter(-1)).toEqual({
        ...WELL,
        warnings: ['2 snapshot-failed'],
        findings: [expect.stringMatching(/^warning: node 2 cannot save a snapshot.*store compact/)],
      })
      expect(snapshotAfter(1)).toEqual(WELL)
    },
  )
})

it('warns of a nearly full disk without a write, and stays current', () => {
  withReplicas(
    () => ({}),
    (group) => {
      group.freeBytes = 90 * 2 ** 20
      expect(group.after(3_000)).toEqual({
        ...WELL,
        warnings: ['3 disk-nearly-full'],
        findings: [
          expect.stringMatching(/^warning: node 3 has a nearly full disk: 90.0 MiB are free/),
        ],
      })
      group.freeBytes = 110 * 2 ** 20
      expect(group.after(3_000)).toEqual(WELL)
    },
  )
})

it('measures a roomy disk less often, but warns within ten seconds', () => {
  withReplicas(
    () => ({}),
    (group) => {
      let [measurements, freeBytes] = [0, 2 ** 40]
      Object.defineProperty(group, 'freeBytes', { get: () => (measurements++, freeBytes) })
      group.world.run(60_000)
      expect(measurements).toBe(6)
      freeBytes = 0
      expect(group.after(10_000).warnings).toEqual(['3 disk-nearly-full'])
    },
  )
})

it('warns of a follower whose disk hangs while the others commit', () => {
  withReplicas(
    () => ({}),
    (group) => {
      group.world.inject('disk 3 stall')
      group.propose(1)
      expect(group.after(7_000)).toEqual({
        ...WELL,
        warnings: ['3 disk-stalled'],
        findings: [expect.stringMatching(/^warning: node 3 has been waiting \d s for its disk/)],
      })
      group.world.inject('disk 3 run')
      expect(group.after(1_000)).toEqual(WELL)
    },
  )
})

it('times a lock that keeps others waiting, but not a singleton', () => {
  withGroup({}, (group) => {
    const { world } = group
    const blockedSeconds = () =>
      Number(
        /^rx_cluster_store_lock_blocked_seconds.* (.+)$/m.exec(
          world.as(1, (node) => metricsText(node)),
        )?.[1],
      )
    for (const pid of [5, 6]) group.record(pid, (store) => store.singleton('job', () => NEVER))
    const held = group.record(5, (store) => store.lock('invoice', { ttlMs: 5_000 }))
    world.run(10_000)
    expect(blockedSeconds()).toBe(0)
    group.record(6, (store) => store.lock('invoice', { ttlMs: 5_000 }))
    world.run(10_000)
    expect(blockedSeconds()).toBeGreaterThanOrEqual(9)
    const [invoice, job] = group.call(6, () => askLocks(world.node(6), 1, 's', 5_000))
    expect([invoice!.heldMs, job!.heldMs].map((ms) => Math.round(ms! / 5_000))).toEqual([4, 4])
    held.stop()
    world.run(1_000)
    expect(blockedSeconds()).toBe(0)
  })
})
