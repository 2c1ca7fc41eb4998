/** How long the locks of a store have been held. It is not part of the replicated state. */
import type { LockReport } from './report.ts'

/** The leases of a store, and its clock. The clock stands still while there is no leader. */
export interface LeaseView {
  readonly nowMs: number
  /** The leases that hold or wait for each lock, in their order. */
  readonly queues: ReadonlyMap<string, readonly number[]>
  has(lease: number): boolean
}

interface LockOwner {
  readonly lease: number
  readonly sinceMs: number
  blocksSinceMs: number | undefined
}

/** After a snapshot is loaded, ages start again from 0. */
export class LockAges {
  /** The leases of singletons, which hold their locks for good while others stand by. */
  readonly singletons = new Set<number>()
  readonly #owners = new Map<string, LockOwner>()

  /** Call it whenever the clock advances. */
  update({ nowMs, queues }: LeaseView): void {
    for (const [name, queue] of queues) {
      const lease = queue[0] as number
      let owner = this.#owners.get(name)
      if (owner?.lease !== lease) {
        this.#owners.set(name, (owner = { lease, sinceMs: nowMs, blocksSinceMs: undefined }))
      }
      const blocks = queue.length > 1 && !this.singletons.has(lease)
      owner.blocksSinceMs = blocks ? (owner.blocksSinceMs ?? nowMs) : undefined
    }
  }

  /** Forgets the leases that have ended. */
  sweep(leases: LeaseView): void {
    for (const lease of this.singletons) if (!leases.has(lease)) this.singletons.delete(lease)
    for (const [name, { lease }] of this.#owners) if (!leases.has(lease)) this.#owners.delete(name)
  }

  of(
    { nowMs, queues }: LeaseView,
    name: string,
  ): Required<Pick<LockReport, 'heldMs' | 'blockedMs'>> {
    const owner = this.#owners.get(name)
    if (owner === undefined || owner.lease !== queues.get(name)?.[0]) {
      return { heldMs: 0, blockedMs: 0 }
    }
    const { sinceMs, blocksSinceMs = nowMs } = owner
    return { heldMs: Math.round(nowMs - sinceMs), blockedMs: Math.round(nowMs - blocksSinceMs) }
  }

  longestBlockedMs(leases: LeaseView): number {
    let longestMs = 0
    for (const [name, { length }] of leases.queues) {
      if (length > 1) longestMs = Math.max(longestMs, this.of(leases, name).blockedMs)
    }
    return longestMs
  }
}
