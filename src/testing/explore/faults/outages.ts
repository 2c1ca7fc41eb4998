/** Keeps the faults of a run within a scenario's `maxDown` and `spared`. */
import type { Pid } from '../../../common/model/pid.ts'
import type { Fault } from '../../simulation/faults/fault.ts'
import type { SimWorld } from '../../simulation/sim-world.ts'
import type { Scenario } from '../scenario.ts'

const OF_ONE_NODE: ReadonlySet<string> = new Set(['crash', 'power-off', 'pause', 'disk', 'skew'])

/**
 * Tracks which nodes count as down, such as those that have not yet recovered from a crash. This
 * class vetoes faults at run time, so shrunk plans obey `maxDown` and `spared` too.
 */
export class Outages {
  readonly #max: number
  readonly #spared: readonly Pid[]
  readonly #down = new Set<Pid>()

  constructor(world: SimWorld, scenario: Scenario) {
    const { maxDown = Infinity, isRecovered, spared = [] } = scenario
    this.#max = maxDown
    this.#spared = spared
    const restarted = new Set<Pid>()
    world.trace.subscribe((event) => {
      if (!('pid' in event)) return
      const { type, pid } = event
      if (type === 'crashed') {
        this.#down.add(pid)
        restarted.delete(pid)
      } else if (type === 'started' && this.#down.has(pid)) restarted.add(pid)
      if (!restarted.has(pid) || (isRecovered !== undefined && !isRecovered(event))) return
      restarted.delete(pid)
      this.#down.delete(pid)
    })
  }

  /** Returns whether a node has crashed, and has yet to recover. */
  isDown(pid: Pid): boolean {
    return this.#down.has(pid)
  }

  /** Returns whether `maxDown` lets all these nodes be down, beside those that are down already. */
  allowsDown(pids: readonly Pid[]): boolean {
    const further = pids.filter((pid) => !this.#down.has(pid))
    return further.length === 0 || this.#down.size + further.length <= this.#max
  }

  /** Returns whether a fault may happen now. */
  allows(fault: Fault): boolean {
    if (!OF_ONE_NODE.has(fault.type)) return true
    const { pid } = fault as { readonly pid: Pid }
    if (this.#spared.includes(pid)) return false
    // Treat a disk failure as a crash, because a failed sync leads to a restart.
    const failsDisk = fault.type === 'disk' && fault.action === 'fail'
    if (fault.type !== 'crash' && fault.type !== 'power-off' && !failsDisk) return true
    if (!this.allowsDown([pid])) return false
    if (failsDisk) this.#down.add(pid)
    return true
  }
}
