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
  /**
   * How many new instances it takes to replace it: 0 while it answers, and otherwise one for itself,
   * and one for each later close of its name that was counted against it.
   */
  missing: number
}

/** Decides when the dashboard drops an instance that has left its peers. */
export class LostInstances {
  readonly #instances = new Map<Pid, Instance>()
  readonly #closed = new Set<Pid>()
  /** The instances that have left the peers, and are still shown, oldest first. */
  readonly #removed = new Set<Pid>()

  note({ pid, state, status }: NodeView, nowMs: number): void {
    if (state === 'removed') this.#removed.add(pid)
    const known = this.#instances.get(pid)
    const isSilent = state === 'removed' || hasFailed(state)
    if (isSilent && known !== undefined) known.missing ||= 1
    if (isSilent || state === 'connecting' || (state === 'no data' && known !== undefined)) return
    if (this.#removed.delete(pid)) this.#closed.delete(pid)
    const name = status === undefined ? null : status.process?.name
    const { newSinceMs } = known ?? { newSinceMs: nowMs }
    this.#instances.set(pid, { name, answeredMs: nowMs, newSinceMs, missing: 0 })
  }

  /** Records that an instance has said goodbye. */
  closed(pid: Pid): void {
    const instance = this.#instances.get(pid)
    if (instance === undefined || this.#closed.has(pid)) return
    this.#closed.add(pid)
    // Prefer a removed instance, because one that is only silent may recover.
    const lost = [...this.#removed, ...this.#instances.keys()]
      .flatMap((other) => (this.#closed.has(other) ? [] : (this.#instances.get(other) ?? [])))
      .find(({ missing, name }) => missing > 0 && name === instance.name)
    if (lost !== undefined) lost.missing++
  }

  /** Forgets and returns the removed instances that were closed, replaced, or lost long ago. */
  takeEnded(nowMs: number): Pid[] {
    return [...this.#removed].filter((pid) => {
      const instance = this.#instances.get(pid)
      const isLost = instance && !this.#closed.has(pid) && nowMs < instance.answeredMs + LOST_MS
      if (isLost && !this.#isReplaced(instance)) return false
      for (const one of [this.#instances, this.#closed, this.#removed]) one.delete(pid)
      return true
    })
  }

  /** Returns whether newer instances have replaced a lost one. Each counts only once. */
  #isReplaced(lost: Instance): boolean {
    for (const instance of this.#instances.values()) {
      const { name, newSinceMs = -Infinity } = instance
      if (name !== lost.name || newSinceMs <= lost.answeredMs) continue
      instance.newSinceMs = undefined
      if (--lost.missing === 0) return true
    }
    return false
  }
}
