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
  readonly answeredMs: number
  /** When it first answered. Undefined once it has replaced another. */
  newSinceMs: number | undefined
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
    const { newSinceMs } = this.#instances.get(pid) ?? { newSinceMs: nowMs }
    this.#instances.set(pid, { name, answeredMs: nowMs, newSinceMs })
  }

  /** Records that an instance has said goodbye. */
  closed(pid: Pid): void {
    if (this.#instances.has(pid)) this.#closed.add(pid)
  }

  /** Forgets and returns the removed instances that were closed, replaced, or lost long ago. */
  takeEnded(nowMs: number): Pid[] {
    return [...this.#removed].filter((pid) => {
      const instance = this.#instances.get(pid)
      const isLost = instance && !this.#closed.has(pid) && nowMs < instance.answeredMs + LOST_MS
      if (isLost && !this.#takeReplacement(instance)) return false
      for (const one of [this.#instances, this.#closed, this.#removed]) one.delete(pid)
      return true
    })
  }

  /** Returns whether a newer instance replaces a lost one. Each replaces at most one. */
  #takeReplacement(lost: Instance): boolean {
    const replacement = [...this.#instances.values()].find(
      ({ name, newSinceMs = -Infinity }) => name === lost.name && newSinceMs > lost.answeredMs,
    )
    if (replacement !== undefined) replacement.newSinceMs = undefined
    return replacement !== undefined
  }
}
