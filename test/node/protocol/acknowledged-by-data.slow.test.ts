/** Acknowledgements on DATA, between whole nodes under random faults. */
// @module-tag simulation
import { describe, expect, it } from 'vitest'
import type { ClusterError } from '../../../src/common/model/cluster-error.ts'
import type { ClusterNode } from '../../../src/node/cluster-node.ts'
import { chaos } from '../../../src/testing/explore/faults/chaos.ts'
import { seededRandom } from '../../../src/common/base/seeded-random.ts'
import { simulate } from '../../../src/testing/simulation/simulate.ts'

const SEEDS = Number(process.env['SEEDS'] ?? 8)
const PEERS = 4
const FAULTS_MS = 15_000

/** How often a message was received, and how its delivery ended. */
interface Fate {
  received: number
  readonly ends: string[]
}

/** Lets nodes answer each other under random faults. @returns the messages with a wrong fate */
function wrongFates(seed: number): string[] {
  const random = seededRandom(seed)
  const fates = new Map<string, Fate>()
  const options = {
    seed,
    peers: PEERS,
    network: chaos(random, { peers: PEERS, untilMs: FAULTS_MS, everyMs: 700, durationMs: 400 }),
    // Frames of a connection keep their order, those of two connections do not.
    conditions: { delay: { kind: 'uniform', fromMs: 0, toMs: 8 } },
    limits: { windowBytes: 2_000, peerTimeoutMs: 1e6, ttlMs: 1e9 },
  } as const
  simulate(
    {
      ...options,
      protocol: (node, { scheduler }) =>
        node.inbox.subscribe(({ pid, msg }) => {
          const { name, replies } = msg as { name: string; replies: number }
          fates.get(name)!.received++
          if (replies > 0) send(node, pid, replies - 1)
          if (random() > 0.01) return
          const pause = node.pause()
          scheduler.schedule(() => pause.unsubscribe(), random() * 50)
        }),
    },
    (world) => {
      while (world.nowMs < FAULTS_MS) {
        const pid = 1 + Math.floor(random() * PEERS)
        const to = 1 + ((pid + Math.floor(random() * (PEERS - 1))) % PEERS)
        for (let count = random() * 6; count > 0 && world.alive(pid); count--) {
          world.as(pid, (node) => send(node, to, Math.floor(random() * 6)))
        }
        world.run(random() < 0.5 ? 1 : random() * 100)
      }
      world.run(60_000)
      for (const pid of world.pids) expect(world.node(pid).stats().inFlight).toBe(0)
    },
  )
  return [...fates].flatMap(([name, { received, ends }]) => {
    const [end] = ends
    const isTrue = end === 'delivered' ? received === 1 : end !== 'NOT_DELIVERED' || received === 0
    return isTrue && received <= 1 && ends.length <= 1
      ? []
      : [`${name}: ${received}, ${ends.join()}`]
  })

  function send(node: ClusterNode, pid: number, replies: number): void {
    const name = `${fates.size}: ${node.pid} to ${pid}`
    const fate: Fate = { received: 0, ends: [] }
    fates.set(name, fate)
    const msg = { name, replies, body: 'x'.repeat(random() * 200) }
    node.deliver({ pid, msg }).subscribe({
      next: () => fate.ends.push('delivered'),
      error: ({ code }: ClusterError) => fate.ends.push(code),
    })
  }
}

describe('nodes that answer each other', () => {
  it('learn the true fate of every message, under random faults', () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      expect(wrongFates(seed).slice(0, 5), `seed ${seed}`).toEqual([])
    }
  })
})
