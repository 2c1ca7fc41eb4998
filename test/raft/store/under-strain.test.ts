/** Large operations and poor conditions, and what the store says of them. */
import { NEVER, from, interval, last, mergeMap, retry, throwError } from 'rxjs'
import { expect, it } from 'vitest'
import { health, metricsText } from '../../../src/index.ts'
import { CommandWindow } from '../../../src/raft/replication/commands/command-window.ts'
import { raftSafety } from '../../../src/testing.ts'
import { type SimulatedGroup, withGroup } from './simulated-group.ts'

const range = (length: number) => Array.from({ length }, (_, at) => at)
const healthOf = ({ world }: SimulatedGroup, pid: number) => world.as(pid, (node) => health(node))
const metricsOf = ({ world }: SimulatedGroup, pid: number) =>
  world.as(pid, (node) => metricsText(node)).replace(/cluster="\w+",pid="\d",/g, '')

it('deletes a prefix in parts, also values that the schema of a view refuses', { tags: 'slow' }, () => {
  withGroup({}, (group) => {
    const fill = (at: number) => ({ then: range(100).map((n) => ({ put: `v/a/${at}/${n}`, value: n })) })
    group.call(1, (store) => from(range(12)).pipe(mergeMap((at) => store.transact(fill(at))), last()))
    group.call(1, (store) => store.put('v/b', 1))
    const schema = (value: unknown): value is string => typeof value === 'string'
    const result = group.call(5, (store) =>
      store.view('v/', { schema }).deletePrefix('a/', { atomic: false }),
    )
    expect(result).toEqual({ revision: 2_401, deleted: 1_200 })
    expect(group.call(2, (store) => store.list(''))).toMatchObject([{ key: 'v/b' }])
    expect(metricsOf(group, 5)).toContain('store_calls_total{group="s",call="transact",outcome="succeeded"} 12\n')
    expect(() => group.stores.get(5)!.deletePrefix('a', { atomic: 'no' as never })).toThrow(/atomic/)
  })
})

it('commits an entry that takes five election timeouts to cross the link, under one leader', () => {
  withGroup({}, (group) => {
    const { leader, world } = group
    world.inject('bandwidth 50000')
    const write = group.record(leader, (store) => store.put('a', new Uint8Array(250_000)))
    world.run(6_500)
    expect(write.values).toHaveLength(1)
    expect(metricsOf(group, leader)).toContain('replica_leader_changes_total{group="s"} 1\n')
  })
})

it('elects a leader in one term where the only other voter has a slow disk', () => {
  withGroup({}, (group) => {
    const { leader, world } = group
    const [quick, slow] = group.members.filter((pid) => pid !== leader) as [number, number]
    const termOf = (pid: number) => group.stores.get(pid)!.replica.status.value.term
    world.inject(`disk ${slow} slow 2000ms`)
    group.call(leader, (store) => store.put('a', 1))
    world.run(5_000)
    // The slow replica lacks the last entry, so only the quick one can win.
    world.inject(`partition ${slow}|${leader},${quick}`)
    group.call(leader, (store) => store.put('a', 2))
    const term = termOf(quick)
    world.crash(leader)
    world.inject(`heal; disk ${slow} slow 2000ms`)
    group.until('a leader', () => group.stores.get(quick)!.replica.status.value.role === 'leader', 15_000)
    expect(termOf(quick)).toBe(term + 1)
  })
})

it('tells a waiter apart from a holder when the majority is away, and ranks that first', { tags: 'slow' }, () => {
  withGroup({}, (group) => {
    const holder = group.record(5, (store) => store.withLock('a', () => NEVER))
    group.world.run(500)
    const waiter = group.record(1, (store) => store.withLock('a', () => NEVER))
    group.world.run(500)
    for (const pid of [2, 3]) group.world.crash(pid)
    group.world.run(6_000)
    expect([holder.error?.code, waiter.error?.code]).toEqual(['LOCK_LOST', 'LOCK_LOST'])
    expect(holder.error?.message).toMatch(/^the lock was lost/)
    expect(waiter.error?.message).toMatch(/^the wait for the lock "a" has ended without getting it/)
    expect(metricsOf(group, 5)).toContain('store_locks_lost_total{group="s"} 1\n')
    const [first, second] = healthOf(group, 1).problems!
    expect(first?.text).toMatch(/^The group “s” has no majority .* cannot accept writes/)
    expect(second).toMatchObject({ type: 'node-down', ageMs: expect.closeTo(6_000, -3) })
  })
})

it('names the member that keeps a connected majority from electing', () => {
  withGroup({}, (group) => {
    const { leader, world } = group
    const [full, other] = group.members.filter((pid) => pid !== leader) as [number, number]
    world.inject(`disk ${full} stall`)
    group.call(leader, (store) => store.put('a', 1))
    world.crash(leader)
    world.run(8_000)
    expect(healthOf(group, other).replicas![0]!.problem).toContain(
      `replica ${full} has a disk that takes longer than diskStallMs to sync`,
    )
  })
})

it('counts restarts, failed calls and failed jobs, and lists them until they are over', { tags: 'slow' }, () => {
  withGroup({ store: { maxStoreBytes: 1_000 } }, (group) => {
    const { world, leader } = group
    const away = (leader % 3) + 1
    const problems = (pid: number) => healthOf(group, pid).problems?.map(({ text }) => text)
    expect(problems(5)).toBeUndefined()
    for (let left = 3; left > 0; left--) {
      world.crash(away)
      world.restart(away)
      group.open(away)
      world.run(2_000)
    }
    const job = () => throwError(() => new Error('no database'))
    const failing = group.record(5, (store) => store.singleton('report', job).pipe(retry(2)))
    group.record(5, (store) => store.put('a', new Uint8Array(2_000)))
    world.run(1_000)
    expect(failing.hasEnded).toBe(true)
    expect(problems(5)).toEqual([
      `Node ${away} has restarted 3 times in 4 s.`,
      'The job “report” has failed 3 times on node 5 in 1 s.',
      '100% of the calls from node 5 to “store s: put” are failing with STORE_FULL.',
    ].map((text) => expect.stringMatching(text.replace(/in \d s/, 'in [\\d.]+ s'))))
    const metrics = metricsOf(group, 5)
    expect(metrics).toContain(`peer_restarts_total{peer="${away}"} 3\n`)
    expect(metrics).toContain(`links_lost_total{peer="${away}"} 3\n`)
    expect(metrics).toContain('jobs_failed_total{name="report"} 3\n')
    expect(metrics).toContain('jobs_running{name="report"} 0\n')
    expect(metrics).toContain('store_call_errors_total{group="s",call="put",code="STORE_FULL"} 1\n')
    world.run(120_000)
    expect(problems(5)).toBeUndefined()
  })
})

it.each([0, 3_000])('raftSafety raises no alarm if it is registered %i ms after the first election', { tags: 'slow' }, (ms) => {
  withGroup({ unchecked: true }, (group) => {
    group.record(5, (store) => from(range(50)).pipe(mergeMap((at) => store.put('a', at), 2)))
    group.world.run(ms + 7)
    raftSafety(group.world)
    group.world.run(20)
    const { leader } = group
    group.world.crash(leader)
    group.world.restart(leader)
    group.open(leader)
    expect(group.call(leader, (store) => store.put('b', 1)).revision).toBeGreaterThan(1)
  })
})

it.each([
  [0.002, 5_000, Infinity],
  [0.5, 300, 500],
])('with subscribers that take %f ms, %i to %d commands are on their way', (ms, least, most) => {
  let nowMs = 0
  const window = new CommandWindow(() => nowMs)
  for (let count = 0; count < 5_000; count++) {
    const beganMs = window.beginResult()
    nowMs += ms
    window.endResult(beganMs, 10_000)
  }
  expect(window.commands).toBeGreaterThanOrEqual(least)
  expect(window.commands).toBeLessThanOrEqual(most)
})

it('does not blame the store for the pause of a client that met an outage earlier', () => {
  withGroup({}, (group) => {
    const { world } = group
    const blames = () => healthOf(group, 5).problems?.some(({ type }) => type === 'member-missed') ?? false
    group.record(5, (store) => interval(200).pipe(mergeMap((count) => store.put('a', count))))
    world.inject('partition 5|1,2,3,4,6')
    world.run(12_000)
    expect(blames()).toBe(true)
    world.heal()
    world.run(20_000)
    world.pause(5)
    world.run(20_000)
    world.resume(5)
    expect(range(8).map(() => (world.run(1_000), blames()))).not.toContain(true)
  })
})
