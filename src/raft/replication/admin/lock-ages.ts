/** How long the locks of a store have been held. It is not part of the replicated state. */
import type { LockReport } from './report.ts'

/** The leases of a store, and the store's clock, which stands still while there is no leader. */
export interface LeaseView {
  readonly nowMs: number
  /** For each lock, the lease of its holder followed by those of its waiters. */
  readonly queues: ReadonlyMap<string, readonly number[]>
  has(lease: number): boolean
}

interface LockOwner {
  readonly lease: number
  readonly sinceMs: number
  blocksSinceMs: number | undefined
}

/**
 * Tracks how long each lock has been held. Snapshots do not include the ages, so a holder that is
 * first seen in a snapshot starts at age 0.
 */
export class LockAges {
  /**
   * The leases of singleton jobs. They hold their locks permanently, so their waiters do not count
   * as blocked.
   */
  readonly singletons = new Set<number>()
  readonly #owners = new Map<string, LockOwner>()

  /** Records new holders and waiters. Call it whenever the store's clock advances. */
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
