/** Puts the things of one kind through each fault, in a simulation of three nodes. */
import { strictEqual } from 'node:assert'
import { loadTesting, loadVirtualClock, rxjs } from '../runner/adapters.js'
import { KINDS } from './things.js'

const { simulateAsync } = await loadTesting()
const VirtualClock = await loadVirtualClock()
// A simulation refuses the original.
const cpuUsage = process.cpuUsage.bind(process)

/** Long enough for the peers to give a node up. */
const FAULT_MS = 15_000
/** Outlasts the links' backoff and a fetch of retained values. */
const RECOVERY_MS = 10_000

/** @typedef {import('../../../src/testing.ts').AsyncWorld} World */

/** @type {(begin: string, end: string) => (world: World) => Promise<void>} */
const faultOf = (begin, end) => async (world) => {
  world.inject(begin)
  await world.sleep(FAULT_MS)
  world.inject(end)
}

/** @type {Record<string, (world: World) => unknown>} */
const EVENTS = {
  open: () => undefined,
  stall: faultOf('pause 1', 'resume 1'),
  outage: faultOf('partition 1|2,3', 'heal'),
  crash: faultOf('crash 2', 'restart 2'),
  async deploy(world) {
    await world.as(2, (node) => node.close())
    await world.sleep(1_000)
    world.restart(2)
  },
  close: (world) => world.as(1, (node) => node.close()),
}

/** @returns {number} */
function cpuMs() {
  const { user, system } = cpuUsage()
  return (user + system) / 1_000
}

/**
 * @param {{ kind: string, count: number }} settings
 * @returns {Promise<Record<string, { total: number, longest: number }>>} by event, the CPU time of all
 *   its tasks, and of the longest
 */
export async function costsOf({ kind, count }) {
  const { hold, serve } = KINDS[kind]
  const working = new Set()

  /** @param {import('./things.js').Node} node */
  function protocol(node) {
    if (node.pid !== 1)
      return serve(node, count).pipe(rxjs.ignoreElements(), rxjs.takeUntil(node.closed))
    const open = hold(node)
    const delay = () => (node.isClosing ? rxjs.EMPTY : rxjs.timer(1_000))
    for (let index = 0; index < count; index++) {
      const note = { next: () => working.add(index), finalize: () => working.delete(index) }
      open(index).pipe(rxjs.tap(note), rxjs.retry({ delay }), rxjs.repeat({ delay })).subscribe()
    }
    return rxjs.NEVER
  }

  const costs = {}
  let cost = { total: 0, longest: 0 }
  let last = cpuMs()
  const { step } = VirtualClock.prototype
  VirtualClock.prototype.step = function (untilMs) {
    const now = cpuMs()
    cost.total += now - last
    cost.longest = Math.max(cost.longest, now - last)
    last = now
    return step.call(this, untilMs)
  }
  const limits = { maxStreams: 4 * count, maxDirectoryEntries: 4 * count }
  try {
    await simulateAsync(
      { peers: 3, connected: true, strict: false, limits, protocol },
      async (world) => {
        for (const [event, cause] of Object.entries(EVENTS)) {
          await cause(world)
          await world.sleep(RECOVERY_MS)
          if (event !== 'close')
            strictEqual(working.size, count, `${working.size} ${kind} work after the ${event}`)
          costs[event] = cost
          cost = { total: 0, longest: 0 }
        }
      },
    )
  } finally {
    VirtualClock.prototype.step = step
  }
  return costs
}
