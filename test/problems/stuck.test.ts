/** Handlers that hang and jobs that cannot start. */
import { EMPTY, NEVER, catchError, interval, mergeMap, timer } from 'rxjs'
import { expect, it } from 'vitest'
import * as rx from '../../src/index.ts'
import { serveDashboard } from '../../src/dashboard.ts'
import { ClusterWatch } from '../../src/dashboard/server/cluster-watch.ts'
import { simulateAsync } from '../../src/testing.ts'
import { withGroup } from '../raft/store/simulated-group.ts'
import { Work, cluster } from '../services/flow/cluster.ts'

const hang = () => new Promise<number>(() => {})

it.each([
  ['hang while their callers wait', () => NEVER, Infinity, true],
  ['hang until their callers give up', () => NEVER, 2_500, true],
  ['are always busy', () => timer(900), 2_500, false],
])('the first call of health judges handlers that %s', (_, work, timeoutMs, isStuck) => {
  for (const target of [2, rx.oneOf()]) {
    cluster((on, world) => {
      on(2, (node) => rx.handle(node, Work, work, { offer: true, concurrency: 4 }))
      world.run(20_000)
      const call = (node: rx.ClusterNode) => rx.request(node, target, Work, 1, { timeoutMs }).pipe(catchError(() => EMPTY))
      on(1, (node) => interval(500).pipe(mergeMap(() => call(node))), 20_100)
      const { problems = [] } = world.as(2, (node) => rx.health(node))
      expect(problems.map(({ text }) => text), `${target}`).toEqual(isStuck ? [expect.stringMatching(/^No call .* for 20 s/)] : [])
    })
  }
})

it('a stream is stuck once handlers without a subscriber hold all its slots', async () => {
  const isNumber = (value: unknown) => typeof value === 'number'
  const Ticks = rx.defineStream({ name: 'ticks', request: isNumber, value: isNumber })
  await simulateAsync({ peers: 2 }, async (world) => {
    world.as(2, (node) => rx.serve(node, Ticks, hang, { concurrency: 2 }).subscribe())
    const streams = [1, 2].map((one) => world.as(1, (node) => rx.observe(node, 2, Ticks, one).subscribe()))
    await world.sleep(1_000)
    const seen = []
    for (const stream of streams) {
      world.as(1, () => stream.unsubscribe())
      await world.sleep(70_000)
      seen.push(world.as(2, (node) => [rx.health(node).problems?.[0]?.type, /hung{.* (\d)/.exec(rx.metricsText(node))?.[1]]))
    }
    expect(seen).toEqual([[undefined, '0'], ['calls-slow', '1']])
  })
})

it('the dashboard names the node whose aborted run keeps a job from starting', async () => {
  await simulateAsync({ peers: 3 }, async (world) => {
    for (const pid of [1, 2]) world.as(pid, (node) => serveDashboard(node).subscribe())
    const watch = world.as(3, (node) => new ClusterWatch(node))
    world.as(3, () => watch.run().subscribe())
    const sweep = (pid: number) => world.as(pid, (node) => rx.onOneNode(node, 'sweep', hang).subscribe())
    const first = sweep(1)
    await world.sleep(1_000)
    sweep(2)
    await world.sleep(13_000)
    expect(watch.view(1).problems).toEqual([])
    world.as(1, () => first.unsubscribe())
    await world.sleep(13_000)
    expect(watch.view(1).problems).toMatchObject([{ type: 'job-runs-nowhere', pids: [2], next: expect.stringContaining('node 1') }])
  })
})

it('the subscribers of a singleton wait while their store has no majority', { tags: 'slow' }, () => {
  withGroup({}, (group) => {
    const states = () =>
      [1, 5].map((pid) => group.world.as(pid, (node) => rx.metricsText(node)).match(/(?<=jobs_subscribers.*)name=.* [1-9]/g)?.join())
    for (const pid of [1, 5]) {
      group.record(pid, (store) => store.singleton('a', () => NEVER))
      group.record(pid, (store) => store.withLock('b', () => NEVER))
      group.world.run(500)
    }
    const series = (state: string) => `name="a",group="s",state="${state}"} 1`
    expect(states()).toEqual(['running', 'standby'].map(series))
    for (const pid of [2, 3]) group.world.crash(pid)
    group.world.run(8_000)
    expect(states()).toEqual(['waiting', 'waiting'].map(series))
  })
})
