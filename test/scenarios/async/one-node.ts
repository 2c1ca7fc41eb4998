/** An async job on one of several processes that have joined by themselves. */
import { setTimeout as sleep } from 'node:timers/promises'
import { joinCluster, onOneNode } from '../../../src/index.ts'
import { asyncScenario } from './harness.ts'

export const oneNodeScenario = asyncScenario({
  peers: 3,
  names: ['nothing'],
  async main({ output }) {
    const node = await joinCluster({ cluster: 'jobs', dns: 'jobs.example' })
    onOneNode(node, 'job', async ({ signal }) => {
      output({ isRunning: true })
      await new Promise((resolve) => signal.addEventListener('abort', resolve))
      await sleep(Math.random() * 300)
      output({ isRunning: false })
    }).subscribe()
    return { close: () => node.close(), commands: { nothing: async () => {} } }
  },
  judge(world, plan) {
    const running = new Set<number>()
    let hasFaults = false
    if (plan.healedMs !== undefined)
      world.at(plan.untilMs, () =>
        world.eventually('one job runs', 60_000, () => running.size === 1),
      )
    return ({ type, pid, value }) => {
      hasFaults ||= type === 'fault' && plan.faults.some(({ atMs }) => atMs <= world.nowMs)
      if (type === 'crashed' || value?.isRunning === false) running.delete(pid)
      if (value?.isRunning) running.add(pid)
      return running.size > 1 && !hasFaults ? `it runs on ${[...running].join(' and ')}` : undefined
    }
  },
})
