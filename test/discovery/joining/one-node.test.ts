/** `onOneNode` through crashes and partitions, in a simulation. */
import { NEVER, defer, of, throwError } from 'rxjs'
import { expect, it } from 'vitest'
import { type ClusterNode, onOneNode } from '../../../src/index.ts'
import { simulate } from '../../../src/testing.ts'
import { deploy } from './deployment.ts'
import { Cron } from './cron.ts'

it('moves within 10 s of a kill, and within 13 s if the host vanishes', () =>
  deploy((pods, world) => {
    const cron = new Cron()
    const [first, second, third] = pods.joinAll([1, 2, 3], { main: cron.main })
    world.run(1_000)
    pods.kill(first)
    expect(world.runUntil(() => cron.running.has(second.node), 10_000)).toBe(true)
    pods.partition([3])
    expect(world.runUntil(() => cron.running.has(third.node), 13_000)).toBe(true)
  }))

it('settles on one of two jobs that started together', () =>
  deploy((pods, world) => {
    const cron = new Cron()
    for (const host of [1, 2]) pods.start(host, { main: cron.main })
    world.run(1_000)
    pods.listed = [1, 2]
    world.run(6_000)
    expect([cron.starts, cron.running.size]).toEqual([2, 1])
  }))

it('keeps the job that has run longest when three sides meet, whatever the tickets and clocks say', () =>
  deploy((pods, world) => {
    const cron = new Cron()
    const [first, holder] = pods.joinAll([1, 2], { main: cron.main })
    pods.close(first)
    pods.partition([2], [3], [4])
    world.run(5_000)
    const others = [3, 4].map((host) => pods.join(host, { main: cron.main, minPeers: 0 }))
    others[0]!.process.skew(1, -3_600_000)
    world.run(1_000)
    expect([cron.running.size, cron.starts]).toEqual([3, 4])
    pods.listed = [2, 3, 4]
    world.heal()
    expect(world.runUntil(() => pods.areOneCluster(), 15_000)).toBe(true)
    world.run(1_000)
    expect([[...cron.running].map(({ pid }) => pid), cron.starts]).toEqual([[holder.node.pid], 4])
  }))

it('ends as its job does, and passes the job on', () => {
  const seen: unknown[] = []
  const jobs = [throwError(() => 'failed'), of('done'), NEVER]
  const protocol = (node: ClusterNode) =>
    onOneNode(node, 'once', () => jobs.shift()!).subscribe({
      next: (value) => seen.push(value),
      error: (error) => seen.push(error),
      complete: () => seen.push('complete'),
    })
  simulate({ peers: 3, protocol }, (world) => world.run(1_000))
  expect([seen, jobs]).toEqual([['failed', 'done', 'complete'], []])
})

it('runs once for two subscribers on one node, and keeps names apart', () =>
  simulate({ peers: 1 }, (world) => {
    const started: string[] = []
    const run = (name: string) =>
      world.as(1, (node) =>
        onOneNode(node, name, () => defer(() => (started.push(name), NEVER))).subscribe(),
      )
    const first = run('a')
    world.run(10)
    run('a')
    run('b')
    world.run(10)
    expect(started).toEqual(['a', 'b'])
    first.unsubscribe()
    world.run(10)
    expect(started).toEqual(['a', 'b', 'a'])
  }))

it('runs on each side of a partition, and afterwards on one', () =>
  deploy((pods, world) => {
    const cron = new Cron()
    const [first] = pods.joinAll([1, 2, 3], { main: cron.main })
    pods.partition([1], [2, 3])
    world.run(60_000)
    expect(cron.running.size).toBe(2)
    world.heal()
    world.run(12_000)
    expect([...cron.running].map(({ pid }) => pid)).toEqual([first.node.pid])
    pods.close(first)
    world.run(100)
    expect(cron.running.size).toBe(1)
  }))
