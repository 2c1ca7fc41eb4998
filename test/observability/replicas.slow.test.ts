/** Replicas in metrics, health checks, logs and the replies to commands. */
import { expect, it } from 'vitest'
import { merge, takeUntil } from 'rxjs'
import { health, logTo, metricsText } from '../../src/index.ts'
import { askLocks } from '../../src/raft/replication/admin/admin-requests.ts'
import { type SimulatedGroup, withGroup } from '../raft/store/simulated-group.ts'
import '../support/refuse-warnings.ts'

function metric({ world }: SimulatedGroup, pid: number, name: string, label = '') {
  const line = new RegExp(`^rx_cluster_${name}{.*group="s".*${label}} (.+)$`, 'm')
  return Number(line.exec(world.as(pid, (node) => metricsText(node)))?.[1])
}

function logOf({ world }: SimulatedGroup, pid: number) {
  const records: object[] = []
  const at = (level: string) => (fields: object, text: string) =>
    records.push({ level, text, ...fields })
  world.as(pid, (node) => logTo(node, { info: at('info'), warn: at('warn'), error: at('error') }))
  return records
}

const healthOf = ({ world }: SimulatedGroup, pid: number, options = {}) =>
  world.as(pid, (node) => health(node, options))

it('shows size, leases, watchers, syncs, lag and a change of the leader', () => {
  withGroup({ store: { maxStoreBytes: 50_000 } }, (group) => {
    const { world, leader } = group
    const other = (leader % 3) + 1
    const log = logOf(group, other)
    const { revision } = group.call(5, (store) => store.put('a', 'x'.repeat(1_000)))
    group.record(5, (store) => store.lease(5_000))
    const watches = [other, other, 5, 6].map((pid) => group.record(pid, (store) => store.watch('')))
    world.run(2_000)
    const read = (name: string, label?: string) => metric(group, other, name, label)
    const watching = () =>
      [1, 2, 3].reduce((sum, pid) => sum + metric(group, pid, 'store_watching_clients'), 0)
    expect(
      ['revision', 'limit_bytes', 'leases', 'watchers'].map((name) => read(`store_${name}`)),
    ).toEqual([revision, 50_000, 1, 2])
    expect(read('store_size_bytes')).toBeGreaterThan(1_000)
    expect(read('replica_sync_time_seconds_total') / read('replica_syncs_total')).toBeGreaterThan(0)
    expect([watching(), read('replica_role', 'role="follower"')]).toEqual([2, 1])
    for (const watch of watches) watch.stop()
    world.run(4_000)
    expect([watching(), read('store_watchers')]).toEqual([0, 0])

    const changes = read('replica_leader_changes_total')
    group.call(leader, ({ replica }) => replica.transfer(other))
    expect(read('replica_leader_changes_total')).toBe(changes + 1)
    expect(log).toContainEqual(
      expect.objectContaining({ text: 'leader elected', group: 's', leader: other }),
    )

    world.partition(
      [other, 4, 5, 6],
      [1, 2, 3].filter((pid) => pid !== other),
    )
    group.record(other, (store) => store.put('b', 1))
    world.run(6_000)
    expect(read('replica_commit_lag')).toBeGreaterThan(0)
    expect(read('replica_has_leader')).toBe(0)
    expect(healthOf(group, other)).toMatchObject({ ready: false, replicas: [{ state: 'cut-off' }] })
    expect(healthOf(group, other, { replicas: false }).ready).toBe(true)
  })
})

it('never reports a wiped replica ready before it is replaced', () => {
  withGroup({}, (group) => {
    const { world } = group
    world.crash(3)
    world.inject('disk 3 wipe')
    world.restart(3)
    const log = logOf(group, 3)
    group.open(3)
    for (let step = 0; step < 600; step++) {
      expect(healthOf(group, 3).ready).toBe(false)
      world.run(10)
    }
    expect(metric(group, 3, 'replica_state', 'state="excluded"')).toBe(1)
    expect(log).toContainEqual(
      expect.objectContaining({ level: 'error', text: 'replica excluded' }),
    )
    group.call(1, ({ replica }) => replica.change({ replace: [3] }))
    group.until('readiness', () => healthOf(group, 3).ready, 2_000)
  })
})

it('shows a full disk, and a failed replica until it is closed', () => {
  withGroup({}, (group) => {
    const stateAfter = (fault: string) => {
      group.world.inject(fault)
      group.call(5, (store) => store.put('a', 'x'.repeat(400_000)))
      group.world.run(3_000)
      return healthOf(group, 3)
    }
    expect(stateAfter('disk 3 full').replicas).toMatchObject([{ state: 'disk-full' }])
    expect(stateAfter('disk 3 room').ready).toBe(true)
    expect(stateAfter('disk 3 fail')).toMatchObject({
      ready: false,
      replicas: [{ state: 'failed', problem: expect.stringContaining('STORAGE_FAILED') }],
    })
    group.close(3)
    group.world.run(3_000)
    expect(healthOf(group, 3).replicas).toBeUndefined()
  })
})

it('lists more locks than fit into a message, and relearns their nodes after a snapshot', () => {
  withGroup({ limits: { maxMessageValues: 500 } }, (group) => {
    const names = Array.from({ length: 50 }, (_, index) => `job/${index}`).sort()
    const lockAt = (pid: number, some: string[]) =>
      group.record(pid, (store) =>
        merge(...some.map((name) => store.lock(name, { ttlMs: 9_000 }))).pipe(
          takeUntil(store.closing),
        ),
      )
    const held = lockAt(5, names)
    group.until('the locks', () => held.values.length === names.length)
    lockAt(2, ['job/0'])
    group.world.run(100)
    const locks = () => group.call(6, () => askLocks(group.world.node(6), 1, 's', 5_000))
    const listed = locks()
    expect(listed.map(({ name }) => name)).toEqual(names)
    expect(listed).toEqual(
      expect.arrayContaining(held.values.map((lock) => expect.objectContaining({ ...lock }))),
    )
    expect(listed[0]).toMatchObject({ holder: 5, ttlMs: 9_000, waiting: 1, next: [2] })
    group.call(1, ({ replica }) => replica.snapshot())
    group.close(1)
    group.world.run(500)
    group.open(1)
    group.world.run(4_000)
    const ages = { heldMs: expect.any(Number), blockedMs: expect.any(Number) }
    expect(locks()).toEqual(listed.map((lock) => ({ ...lock, ...ages })))
  })
})
