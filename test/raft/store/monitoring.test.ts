/** What the metrics and the health of a node say of its store's calls, locks and elections. */
import { NEVER, of, throwError } from 'rxjs'
import { expect, it } from 'vitest'
import { expectErrors, health, metricsText } from '../../../src/index.ts'
import { type SimulatedGroup, withGroup } from './simulated-group.ts'

/** Returns the value of each series; undefined for one that is missing. */
function valuesOf({ world }: SimulatedGroup, pid: number, ...series: string[]) {
  const lines = world.as(pid, (node) => metricsText(node)).replace(/cluster="\w+",pid="\d",/g, '').split('\n')
  return series.map((name) => {
    const line = lines.find((one) => one.startsWith(`rx_cluster_${name} `))
    return line === undefined ? undefined : Number(line.split(' ').at(-1))
  })
}

const problemOf = ({ world }: SimulatedGroup, pid: number) => world.as(pid, (node) => health(node).replicas![0]!.problem)
const calls = (call: string, outcome: string) => `store_calls_total{group="s",call="${call}",outcome="${outcome}"}`
const running = (call: string) => `store_calls_running{group="s",call="${call}"}`

it('counts calls by outcome, and a watch for as long as it is open', () => {
  withGroup({}, (group) => {
    const watches = [1, 2].map(() => group.record(5, (store) => store.watch('a')))
    for (const value of [1, 2]) group.call(5, (store) => store.put('a', value))
    group.call(5, (store) => store.get('a'))
    expect(valuesOf(group, 5, calls('put', 'succeeded'), calls('get', 'succeeded'), running('put'), running('watch'))).toEqual([2, 1, 0, 2])
    watches[0]!.stop()
    expect(valuesOf(group, 5, calls('watch', 'cancelled'), running('watch'))).toEqual([1, 1])

    const texts = (value: unknown): value is string => typeof value === 'string'
    expect(() => group.call(5, (store) => store.view('', { schema: texts }).get('a'))).toThrow()
    expect(valuesOf(group, 5, calls('get', 'failed'), 'values_rejected_total{kind="store",name="s"}')).toEqual([1, 1])
    expect(valuesOf(group, 5, 'store_retries_total{group="s"}')[0] ?? 0).toBe(0)
  })
})

it('counts the jobs of withLock under one name, and as failed only for an error that is not expected', () => {
  withGroup({}, (group) => {
    group.world.as(5, (node) => expectErrors(node, ['BUSY']))
    const failing = (code: string) => () => throwError(() => Object.assign(new Error(code), { code }))
    const jobs = [() => of(1), failing('BUSY'), failing('BROKEN'), () => NEVER, () => NEVER]
    const seen = jobs.map((job, at) => group.record(5, (store) => store.withLock(`lock ${at}`, job)))
    group.world.run(300)
    seen[4]!.stop()
    const series = ['jobs_started_total', 'jobs_failed_total', 'jobs_running'].map((name) => `${name}{name="withLock"}`)
    expect(valuesOf(group, 5, ...series)).toEqual([5, 1, 1])
  })
})

it('counts a lost lock apart from a lost lease or place in a queue, and no job as failed for it', () => {
  withGroup({}, (group) => {
    const series = ['store_locks_lost_total{group="s"}', 'store_leases_lost_total{group="s"}', 'jobs_failed_total{name="withLock"}']
    for (const _ of [1, 2]) group.record(5, (store) => store.withLock('a', () => NEVER, { ttlMs: 1_000 }))
    group.record(5, (store) => store.lease(1_000))
    group.world.run(300)
    expect(valuesOf(group, 5, ...series)).toEqual([0, 0, 0])
    for (const pid of group.members) group.world.crash(pid)
    group.world.run(2_000)
    expect(valuesOf(group, 5, ...series)).toEqual([1, 2, 0])
    expect(valuesOf(group, 5, 'store_retries_total{group="s"}')[0]).toBeGreaterThan(0)
  })
})

it('takes the late reply of a member that it has given up on', () => {
  withGroup({}, (group) => {
    group.call(5, (store) => store.put('a', 1))
    group.world.inject('delay 2200ms *>5')
    const startMs = group.world.nowMs
    expect(group.call(5, (store) => store.get('a'))?.value).toBe(1)
    expect(group.world.nowMs - startMs).toBeLessThan(2_300)
    expect(valuesOf(group, 5, 'store_retries_total{group="s"}')).toEqual([1])
  })
})

it.each([
  ['a majority of the members (1, 2, 3) is connected', (group: SimulatedGroup, other: number) => group.world.crash(other)],
  ['elect one: check that each of them runs its replica', (group: SimulatedGroup, other: number) => group.close(other)],
  [
    'an election ends, which is slow: disks or busy processes take up to 2 s to sync',
    (group: SimulatedGroup) => {
      for (const pid of group.members) group.world.inject(`disk ${pid} slow 1500ms`)
      group.call(1, (store) => store.put('a', 1))
    },
  ],
])('says without a leader that calls wait until %s', { tags: 'slow' }, (text, prepare) => {
  withGroup({}, (group) => {
    const { leader } = group
    const [own, other] = group.members.filter((pid) => pid !== leader) as [number, number]
    prepare(group, other)
    group.world.crash(leader)
    group.until('a problem', () => problemOf(group, own)?.startsWith('has no leader') === true, 5_000)
    expect(problemOf(group, own)).toContain(text)
  })
})
