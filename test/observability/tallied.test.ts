/** How what a node counts reaches its metrics, its log and `health`. */
import * as t from 'io-ts'
import { NEVER, concat, of, throwError } from 'rxjs'
import { expect, it } from 'vitest'
import { servicesOf } from '../../src/common/ports/node-services.ts'
import { defineTopic, expectErrors, handle, health, listen, logTo, metricsText, publish, request, retainedMap } from '../../src/index.ts'
import type { World } from '../../src/testing.ts'
import { withGroup } from '../raft/store/simulated-group.ts'
import { News, Work, cluster } from '../services/flow/cluster.ts'

const metricsOf = (world: World, pid: number) =>
  world.as(pid, (node) => metricsText(node)).replace(/cluster="\w+",pid="\d",?|rx_cluster_/g, '').split('\n')
const problemsOf = (world: World, pid: number) => world.as(pid, (node) => health(node)).problems
const failure = (code: string) => throwError(() => Object.assign(new Error('secret'), { code }))

it('each tally has its own metric, and losses and failures are logged', () => {
  const METRICS = {
    'peer-restarted': 'peer_restarts_total{peer',
    'link-lost': 'links_lost_total{peer',
    'job-failed': 'jobs_failed_total{name',
    'job-started': 'jobs_started_total{name',
    election: 'replica_elections_total{group',
    'message-ignored': 'replica_messages_ignored_total{group',
    'snapshot-failed': 'replica_snapshots_failed_total{group',
    'state-mismatch': 'replica_state_mismatches_total{group',
    'state-repaired': 'replica_state_repairs_total{group',
    'lock-lost': 'store_locks_lost_total{group',
    'lease-lost': 'store_leases_lost_total{group',
    'member-missed': 'store_retries_total{group',
    rejected: 'values_rejected_total{kind="topic",name',
  }
  cluster((on, world) => {
    const warned: string[] = []
    on(1, (node) => listen(node, News, 'a'))
    on(2, (node) => of(1, 2).pipe(publish(node, News, 'a')))
    world.as(1, (node) => {
      logTo(node, { info: () => undefined, error: () => undefined, warn: (...all: unknown[]) => warned.push(JSON.stringify(all)) })
      for (const type of Object.keys(METRICS)) servicesOf(node)!.tallies!.add(type as never, type === 'rejected' ? `topic a ${type}` : type)
    })
    const expected = Object.entries(METRICS).map(([type, metric]) => `${metric}="${type === 'rejected' ? 'a ' : ''}${type}"} 1`)
    expect(metricsOf(world, 1)).toEqual(expect.arrayContaining([...expected, 'jobs_running{name="job-started"} 1', 'topic_delivered_total{topic="news"} 2']))
    expect(metricsOf(world, 2)).toContain('topic_published_total{topic="news"} 2')
    expect(warned).toEqual(['job-failed', 'lock-lost', 'lease-lost', 'rejected'].map((name) => expect.stringContaining(name)))
  })
})

it('a retained map counts as a listener of its topic', () => {
  const Prices = defineTopic({ name: 'prices', value: t.number, retain: 1 })
  cluster((on, world) => {
    on(1, (node) => retainedMap(node, Prices))
    on(2, (node) => concat(of(1), NEVER).pipe(publish(node, Prices, 'a')))
    expect(metricsOf(world, 1)).toContain('topic_delivered_total{topic="prices"} 1')
  })
})

it('health dates a problem, however often it is asked, and ends it in time', () => {
  cluster((_, world) => {
    world.as(1, (node) => servicesOf(node)!.tallies!.add('lock-lost', 's'))
    world.run(300)
    expect(problemsOf(world, 1)).toMatchObject([{ type: 'lock-lost', severity: 'warning', ageMs: 300, next: expect.any(String) }])
    world.as(1, (node) => servicesOf(node)!.tallies!.add('job-failed', 'a'))
    world.run(100)
    expect(problemsOf(world, 1)).toMatchObject([{ type: 'job-failed', severity: 'error', ageMs: 100 }, { ageMs: 400 }])
    world.run(30_000)
    expect(problemsOf(world, 1)).toMatchObject([{ type: 'lock-lost', ageMs: 30_400 }])
    expect(world.as(1, (node) => (void node.close(), health(node))).problems).toBeUndefined()
  }, { peers: 1 })
})

it.each([
  [1_000, 12],
  [61_000, 1],
])('health forgets failed calls if it is asked every %i ms, %i times, and not if it is asked in a burst', (ms, times) => {
  cluster((on, world) => {
    on(1, (node) => handle(node, Work, () => failure('DOWN')))
    expect(problemsOf(world, 1)).toBeUndefined()
    for (let count = 0; count < 10; count++) on(1, (node) => request(node, 1, Work, 1), 100)
    for (let count = 0; count < 12; count++) expect(problemsOf(world, 1)?.[0]?.text).toContain('DOWN')
    for (let count = 0; count < times; count++) {
      world.run(ms)
      problemsOf(world, 1)
    }
    expect(problemsOf(world, 1)).toBeUndefined()
  }, { peers: 1 })
})

it('a store counts its calls, jobs and rejected values, and no expected error as a failed job', () => {
  withGroup({}, (group) => {
    const { world } = group
    world.as(5, (node) => expectErrors(node, ['USUAL']))
    group.call(5, (store) => store.put('a', 1))
    group.call(5, (store) => store.list(''))
    const watch = group.record(5, (store) => store.watch(''))
    group.record(5, (store) => store.view('', { schema: (value: unknown): value is string => value === '' }).get('a'))
    for (const code of ['USUAL', 'OTHER']) group.record(5, (store) => store.withLock(code, () => failure(code)))
    const job = group.record(5, (store) => store.singleton('job', () => NEVER))
    group.call(5, (store) => store.deletePrefix('b'))
    world.run(300)
    expect(metricsOf(world, 5)).toEqual(expect.arrayContaining(['jobs_running{name="job"} 1', 'store_calls_running{group="s",call="watch"} 1']))
    for (const one of [watch, job]) one.stop()
    const outcomes = { put: 'succeeded', list: 'succeeded', deletePrefix: 'succeeded', get: 'failed', watch: 'cancelled' }
    expect(metricsOf(world, 5)).toEqual(
      expect.arrayContaining([
        ...Object.entries(outcomes).map(([call, outcome]) => `store_calls_total{group="s",call="${call}",outcome="${outcome}"} 1`),
        'values_rejected_total{kind="store",name="s"} 1',
        'jobs_started_total{name="withLock"} 2',
        'jobs_failed_total{name="withLock"} 1',
        'jobs_failed_total{name="job"} 0',
        'jobs_running{name="job"} 0',
        'store_locks_lost_total{group="s"} 0',
      ]),
    )
  })
})
