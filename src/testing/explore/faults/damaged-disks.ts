/**
 * Limits disk damage to a minority of nodes, because no protocol can restore data that every disk
 * has lost.
 */
import type { Fault } from '../../simulation/faults/fault.ts'
import type { Pid } from '../../../common/model/pid.ts'

const DAMAGE: ReadonlySet<string> = new Set(['flip', 'wipe', 'rewind'])

/**
 * Tracks the disks that a run has damaged, and keeps them below half of all disks. Data that a
 * majority has synced thus survives on at least one disk.
 */
export class DamagedDisks {
  readonly #max: number
  readonly #pids = new Set<Pid>()

  constructor(peers: number) {
    this.#max = Math.ceil(peers / 2) - 1
  }

  /** Returns whether a disk fault is allowed. If so, records any damage that it does. */
  allows({ pid, action }: Extract<Fault, { readonly type: 'disk' }>, isAlive: boolean): boolean {
    if (!DAMAGE.has(action)) return true
    if (action !== 'flip' && isAlive) return false
    if (this.#pids.size >= this.#max && !this.#pids.has(pid)) return false
    this.#pids.add(pid)
    return true
  }
}
