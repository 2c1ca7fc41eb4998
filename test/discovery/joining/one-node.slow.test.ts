// @module-tag simulation
import { describe, expect, it, onTestFinished } from 'vitest'
import { seededRandom } from '../../../src/common/base/seeded-random.ts'
import {
  type ClusterNode,
  MemoryNetwork,
  joinCluster,
  memoryTransport,
  onOneNode,
} from '../../../src/index.ts'
import { systemEnvironment } from '../../../src/common/runtime/system.ts'
import { simulate } from '../../../src/testing.ts'
import { deploy } from './deployment.ts'
import { Cron } from './cron.ts'
import '../../support/refuse-warnings.ts'

const SEEDS = Array.from({ length: Number(process.env['SEEDS'] ?? 2) }, (_, index) => index + 5)

describe('in a simulation', () => {
  it.each(SEEDS)('runs once among nodes that subscribe together (seed %i)', (seed) => {
    const cron = new Cron()
    const conditions = { delay: { kind: 'uniform', fromMs: 1, toMs: 50 } } as const
    simulate({ seed, peers: 5, conditions, protocol: cron.of }, (world) => {
      world.run(5_000)
      expect([cron.starts, cron.running.size]).toEqual([1, 1])
    })
  })

  it.each(SEEDS)('never overlaps or pauses for a second through deploys (seed %i)', (seed) =>
    deploy((pods, world) => {
      const [cron, random] = [new Cron(), seededRandom(seed)]
      const pick = (count: number) => Math.floor(random() * count)
      pods.listed = [1, 2, 3]
      for (const host of pods.listed) pods.start(host, { main: cron.main, portCount: 8 })
      world.run(1_000)
      for (let step = 0; step < 15; step++) {
        const joined = [...pods.replicas].filter(({ node }) => node)
        for (let count = pick(3); count > 0 && pods.replicas.size < 7; count--) {
          pods.start(1 + pick(3), { main: cron.main, portCount: 8 })
        }
        world.run(pick(40))
        const leaving = joined.filter(() => random() < 0.4).slice(0, joined.length - 1)
        expect(pods.close(...leaving)).toBeLessThan(1_000)
        expect(world.runUntil(() => cron.running.size === 1, 1_000)).toBe(true)
        world.run(pick(100))
      }
      expect(world.runUntil(() => pods.areOneCluster(), 3_000)).toBe(true)
      expect(cron.most).toBe(1)
      expect([...pods.replicas].flatMap(({ warnings }) => warnings)).toEqual([])
    }, seed),
  )

  it.each(SEEDS)('never aborts the oldest job, nor keeps another, through repeated splits (seed %i)', (seed) =>
    deploy((pods, world) => {
      const [cron, random] = [new Cron(), seededRandom(seed)]
      const [first] = pods.joinAll([1, 2, 3], { main: cron.main })
      for (let split = 0; split < 4; split++) {
        pods.partition(...(random() < 0.5 ? [[1], [2], [3]] : [[1, 2], [3]]))
        world.run(8_000 + 25_000 * random())
        world.heal()
        world.run(split < 3 ? 8_000 * random() : 15_000)
        expect(cron.running.has(first.node)).toBe(true)
      }
      expect(cron.running.size).toBe(1)
    }, seed),
  )
})

describe('an async job', () => {
  function host(closeTimeoutMs?: number) {
    const network = new MemoryNetwork()
    const warnings: string[] = []
    const environment = { ...systemEnvironment, warn: (text: string) => void warnings.push(text) }
    const join = async () => {
      const transport = memoryTransport({ microtask: queueMicrotask, network })
      const node = await joinCluster({
        cluster: 'a',
        host: '127.0.0.1',
        transport,
        environment,
        closeTimeoutMs,
      })
      onTestFinished(() => node.close())
      return node
    }
    return { join, warnings }
  }
  const aborted = (signal: AbortSignal) =>
    new Promise((resolve) => signal.addEventListener('abort', resolve))

  it.each(['waits already', 'joins meanwhile'])(
    'keeps its turn until it has settled, while the next node %s',
    async (when) => {
      const { join } = host()
      const steps: string[] = []
      const run = (node: ClusterNode, name: string) =>
        onOneNode(node, 'job', async ({ signal }) => {
          steps.push(`${name} starts`)
          await aborted(signal)
          await new Promise((resolve) => setTimeout(resolve, 100))
          steps.push(`${name} ends`)
        }).subscribe()
      const first = await join()
      run(first, 'first')
      await expect.poll(() => steps).toHaveLength(1)
      if (when === 'waits already') run(await join(), 'second')
      const closed = first.close().then(() => steps.includes('first ends'))
      if (when === 'joins meanwhile') run(await join(), 'second')
      expect(await closed).toBe(true)
      await expect.poll(() => steps).toEqual(['first starts', 'first ends', 'second starts'])
    },
  )

  it('is reported if it fails after the abort, or outlasts closeTimeoutMs', async () => {
    const { join, warnings } = host(50)
    const node = await join()
    let starts = 0
    onOneNode(node, 'deaf', () => (starts++, new Promise(() => {}))).subscribe()
    onOneNode(
      node,
      'late',
      ({ signal }) => (starts++, aborted(signal).then(() => Promise.reject(new Error('oops')))),
    ).subscribe()
    await expect.poll(() => starts).toBe(2)
    await node.close()
    expect(warnings).toEqual([
      'the job "late" failed after it was aborted: oops',
      expect.stringContaining('the job "deaf" was still running'),
    ])
  })
})
