/** One node of the dashboard benchmark. */
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { serveDashboard } from '../../../dist/dashboard.js'
import { BROADCAST, createNode } from '../../../dist/index.js'
import { nowMs, serve } from '../runner/worker-pool.js'

const IN_FLIGHT_MAX = 4_000
const BURST = 1_000
/** @type {import('../../../dist/index.js').ClusterNode} */
let node

serve({
  /** @param {{ config: string, pid: number, optsIn: boolean }} setup */
  async open({ config, pid, optsIn }) {
    node = await createNode(config, pid)
    node.inbox.subscribe()
    if (optsIn) serveDashboard(node, { payloads: true }).subscribe()
  },
  /** @param {number} ms @returns {Promise<{ count: number, seconds: number }>} once all have arrived */
  async send(ms) {
    const startMs = nowMs()
    let count = 0
    while (nowMs() - startMs < ms) {
      const hasRoom = node.stats().inFlight < IN_FLIGHT_MAX
      for (let left = hasRoom ? BURST : 0; left > 0; left--) {
        node.outbox.next({ pid: BROADCAST, msg: { type: 'tick', count: count++ } })
      }
      await (hasRoom ? nextTurn() : sleep(1))
    }
    while (node.stats().inFlight > 0) await sleep(1)
    if (node.stats().dead > 0) throw new Error('some messages were not delivered')
    return { count, seconds: (nowMs() - startMs) / 1_000 }
  },
  cpuMicros: () => process.cpuUsage().user + process.cpuUsage().system,
})
