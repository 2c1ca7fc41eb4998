/**
 * Remembers the instances that ended without a close. `joinCluster` forgets them within seconds,
 * after which the rest of the cluster would look healthy.
 */
import type { Pid } from '../../common/model/pid.ts'
import { hasFailed } from '../../problems/evidence.ts'
import type { NodeView } from './view.ts'

/** How long an instance that nothing has replaced stays a problem. */
const LOST_MS = 600_000

/** An instance that has answered. */
interface Instance {
  /**
   * The option `name` of `serveDashboard`, or null if the instance has not opted in. Only an
   * instance of the same name replaces it.
   */
  readonly name: string | undefined | null
  /** How many other instances had that name when it last answered. */
  readonly others: number
  readonly answeredMs: number
}

/** Decides when the dashboard drops an instance that has left its peers. */
export class LostInstances {
  readonly #instances = new Map<Pid, Instance>()
  readonly #closed = new Set<Pid>()
  /** The instances that have left the peers, and are still shown, oldest first. */
  readonly #removed = new Set<Pid>()

  note({ pid, state, status }: NodeView, nowMs: number): void {
    if (state === 'removed') this.#removed.add(pid)
    if (state === 'removed' || state === 'connecting' || hasFailed(state)) return
    if (state === 'no data' && this.#instances.has(pid)) return
    if (this.#removed.delete(pid)) this.#closed.delete(pid)
    const name = status === undefined ? null : status.process?.name
    this.#instances.set(pid, { name, others: this.#countOthers(pid, name), answeredMs: nowMs })
  }

  /** Records that an instance has said goodbye. */
  closed(pid: Pid): void {
    if (this.#instances.has(pid)) this.#closed.add(pid)
  }

  /** Forgets and returns the removed instances that were closed, replaced, or lost long ago. */
  takeEnded(nowMs: number): Pid[] {
    const closedFirst = [...this.#closed].filter((pid) => this.#removed.has(pid))
    return [...new Set([...closedFirst, ...this.#removed])].filter((pid) => {
      if (this.#isMissing(pid, nowMs)) return false
      for (const one of [this.#instances, this.#closed, this.#removed]) one.delete(pid)
      return true
    })
  }

  #isMissing(pid: Pid, nowMs: number): boolean {
    const instance = this.#instances.get(pid)
    if (instance === undefined || this.#closed.has(pid)) return false
    const isReplaced = this.#countOthers(pid, instance.name) > instance.others
    return !isReplaced && nowMs < instance.answeredMs + LOST_MS
  }

  #countOthers(pid: Pid, name: Instance['name']): number {
    let count = 0
    for (const [other, instance] of this.#instances)
      if (other !== pid && instance.name === name) count++
    return count
  }
}
