/** Leaves most disks undamaged: a protocol cannot restore what no disk has. */
import type { Fault } from '../../simulation/faults/fault.ts'
import type { Pid } from '../../../common/model/pid.ts'

const DAMAGE: ReadonlySet<string> = new Set(['flip', 'wipe', 'rewind'])

/**
 * Remembers whose disks a run has damaged. Less than half of them are, in the whole run: what a
 * majority has synced stays on one disk at least.
 */
export class DamagedDisks {
  readonly #max: number
  readonly #pids = new Set<Pid>()

  constructor(peers: number) {
    this.#max = Math.ceil(peers / 2) - 1
  }

  /** Returns whether a fault of a disk may happen, and counts it if so. */
  allows({ pid, action }: Extract<Fault, { readonly type: 'disk' }>, isAlive: boolean): boolean {
    if (!DAMAGE.has(action)) return true
    if (action !== 'flip' && isAlive) return false
    if (this.#pids.size >= this.#max && !this.#pids.has(pid)) return false
    this.#pids.add(pid)
    return true
  }
}
