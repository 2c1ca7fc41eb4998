/** The stalls of random applications without the rest, which is many times quicker. More: `SEEDS=1000`. */
// @module-tag simulation
import * as rx from 'rx-cluster'
import { simulateAsync } from 'rx-cluster/testing'
import { expect, it } from 'vitest'
import { drawPlan } from './plan.js'
import { causeStalls, judgeFeeds } from './stalls.js'

const PLANS = Array.from({ length: Number(process.env['SEEDS'] ?? 150) }, (_, at) =>
  drawPlan(at + 1),
)

it.each(PLANS.filter(({ stalls }) => stalls))(
  'the stalls of seed $seed lose no message',
  async (plan) => {
    const protocol = async ({ pid }: rx.ClusterNode) => {
      if (plan.isJoined) await rx.joinCluster({ cluster: 'shop', dns: 'shop.test', pid })
    }
    const conditions = { delay: { kind: 'uniform', fromMs: 1, toMs: plan.delayMs } } as const
    await simulateAsync(
      { seed: plan.seed, peers: 3, protocol, conditions },
      async (world) => {
        const history = { world, troubles: [], feeds: [], restMs: 0 }
        await world.sleep(3_000)
        await causeStalls(
          history,
          (pid: number) => ({ pid, node: world.node(pid), rx }),
          plan.stalls,
        )
        expect([...judgeFeeds(history)].join(), JSON.stringify([plan.isJoined, plan.stalls])).toBe(
          '',
        )
        expect(history.feeds).toHaveLength(9)
      },
    )
  },
)
