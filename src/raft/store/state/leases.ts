/**
 * Leases, and the locks that they hold or wait for, by the clock of a store.
 *
 * Time is a value in the log: the leader writes what its clock shows every half second while there
 * are leases. So a lease ends at the same entry at every replica. What counts is the time between
 * two entries of one leader: a new leader neither begins the time of a lease anew nor takes some of
 * it, and a late entry of a former leader moves nothing. While there is no leader, the clock stands
 * still.
 *
 *     renew     time 500     time 1000     time 1500 …
 *                 seen         └─ the time of the lease ─► ended
 *
 * A lease gets its time from the second entry on, which was written after the renewal was asked
 * for. It lasts up to 1.5 s longer than asked, and never shorter.
 *
 * The exception is a lease that was granted for the `ttlMs` of a write. Each rewrite of a key moves
 * the key to a new lease, so empty leases would pile up for their whole `ttlMs`. Such a lease also
 * ends once it has no key and has not been renewed for `EMPTY_LEASE_MS`. Like every expiry, this
 * happens only at a clock entry: a write may detach a key from a lease and then attach it again.
 */
import type { LeaderClock, LeaseId } from './store-command.ts'
import { hashNumber, hashSequence } from './digest.ts'

/**
 * How long an empty lease waits for the write that it was granted for. This is the default of
 * `maxLeaseMs`, so no lease ends early under that limit. Changing it takes a new store version.
 */
export const EMPTY_LEASE_MS = 600_000

interface Lease {
  readonly ttlMs: number
  /** Whether it was granted for the `ttlMs` of a write. Always false below store version 4. */
  readonly endsWhenEmpty: boolean
  /** `new` until the next entry that has the time, and `seen` until the one behind it. */
  expiresAtMs: number | 'new' | 'seen'
  /** What ends with it. */
  readonly keys: Set<string>
  /** The lock that it holds or waits for. */
  lock: string | undefined
}

/** A lease in a snapshot. The last element exists only from store version 4 on. */
type SavedLease = readonly [LeaseId, ttlMs: number, Lease['expiresAtMs'], endsWhenEmpty?: true]

/** What a snapshot has. */
export interface SavedLeases {
  readonly nowMs: number
  readonly clock: LeaderClock
  readonly leases: readonly SavedLease[]
  /** The leases that hold or wait for each lock, in their order. */
  readonly locks: readonly (readonly [name: string, leases: readonly LeaseId[]])[]
}

/** The leases of one store. */
export class Leases {
  nowMs = 0
  #clock: LeaderClock = { leader: 0, atMs: 0 }
  readonly #leases = new Map<LeaseId, Lease>()
  readonly #locks = new Map<string, LeaseId[]>()
  /** Σ hashes of the leases. */
  #sum = 0
  #shortestTtlMs = Infinity

  /** The least `ttlMs` of any lease. One that has ended may count until time next passes. */
  get shortestTtlMs(): number {
    return this.size === 0 ? Infinity : this.#shortestTtlMs
  }

  get size(): number {
    return this.#leases.size
  }

  /** Equal for equal clocks, leases and locks. A lock's queue is in the order of its leases. */
  get hash(): number {
    return hashNumber(hashNumber(this.#sum, this.nowMs), this.#clock.leader)
  }

  has(lease: LeaseId): boolean {
    return this.#leases.has(lease)
  }

  grant(
    id: LeaseId,
    ttlMs: number,
    endsWhenEmpty = false,
    expiresAtMs: Lease['expiresAtMs'] = 'new',
  ): void {
    const lease: Lease = { ttlMs, endsWhenEmpty, expiresAtMs, keys: new Set(), lock: undefined }
    this.#shortestTtlMs = Math.min(this.shortestTtlMs, ttlMs)
    this.#leases.set(id, lease)
    this.#count(id, lease, 1)
  }

  /** @returns whether it is there */
  renew(lease: LeaseId): boolean {
    const found = this.#leases.get(lease)
    if (found !== undefined) this.#change(lease, found, { expiresAtMs: 'new' })
    return found !== undefined
  }

  /** Lets time pass. Returns the leases that have expired; the caller ends them. */
  advance({ leader, atMs }: LeaderClock): readonly LeaseId[] {
    const { leader: latest, atMs: beforeMs } = this.#clock
    if (leader < latest) return []
    if (leader === latest) this.nowMs += Math.max(0, atMs - beforeMs)
    this.#clock = { leader, atMs }
    const expired: LeaseId[] = []
    this.#shortestTtlMs = Infinity
    for (const [id, lease] of this.#leases) {
      this.#shortestTtlMs = Math.min(this.#shortestTtlMs, lease.ttlMs)
      if (lease.expiresAtMs === 'new') this.#change(id, lease, { expiresAtMs: 'seen' })
      else if (lease.expiresAtMs === 'seen') {
        this.#change(id, lease, { expiresAtMs: this.nowMs + lease.ttlMs })
      } else if (hasExpired(lease, lease.expiresAtMs, this.nowMs)) expired.push(id)
    }
    return expired
  }

  attach(lease: LeaseId, key: string): void {
    this.#leases.get(lease)?.keys.add(key)
  }

  detach(lease: LeaseId, key: string): void {
    this.#leases.get(lease)?.keys.delete(key)
  }

  detachWhere(matches: (key: string) => boolean): void {
    for (const { keys } of this.#leases.values()) {
      for (const key of keys) if (matches(key)) keys.delete(key)
    }
  }

  /** Queues for a lock. @returns whether it is free */
  queue(name: string, lease: LeaseId): boolean {
    const waiting = this.#locks.get(name)
    const found = this.#leases.get(lease)
    if (found !== undefined) this.#change(lease, found, { lock: name })
    if (waiting === undefined) this.#locks.set(name, [lease])
    else waiting.push(lease)
    return waiting === undefined
  }

  /** The leases that hold or wait for each lock, in their order. */
  get queues(): ReadonlyMap<string, readonly LeaseId[]> {
    return this.#locks
  }

  holderOf(name: string): LeaseId | undefined {
    return this.#locks.get(name)?.[0]
  }

  /** Forgets a lease. Returns its keys, and the lock that it has held. */
  end(lease: LeaseId): { readonly keys: readonly string[]; readonly lock: string | undefined } {
    const found = this.#leases.get(lease)
    const { keys = [], lock = '' } = found ?? {}
    if (found !== undefined) this.#count(lease, found, -1)
    this.#leases.delete(lease)
    const waiting = this.#locks.get(lock) ?? []
    const position = waiting.indexOf(lease)
    if (position >= 0) waiting.splice(position, 1)
    if (waiting.length === 0) this.#locks.delete(lock)
    return { keys: [...keys], lock: position === 0 ? lock : undefined }
  }

  /** Returns all leases and locks. What happens later does not change them. */
  save(): SavedLeases {
    return {
      nowMs: this.nowMs,
      clock: this.#clock,
      leases: [...this.#leases].map(([id, { ttlMs, expiresAtMs, endsWhenEmpty }]): SavedLease => {
        return endsWhenEmpty ? [id, ttlMs, expiresAtMs, true] : [id, ttlMs, expiresAtMs]
      }),
      locks: [...this.#locks].map(([name, leases]) => [name, [...leases]] as const),
    }
  }

  /** Takes the leases of a snapshot, before its keys. */
  restore({ nowMs, clock, leases, locks }: SavedLeases): void {
    this.nowMs = nowMs
    this.#clock = clock
    for (const [id, ttlMs, expiresAtMs, endsWhenEmpty] of leases) {
      this.grant(id, ttlMs, endsWhenEmpty, expiresAtMs)
    }
    for (const [name, waiting] of locks) for (const lease of waiting) this.queue(name, lease)
  }

  #change(id: LeaseId, lease: Lease, change: Partial<Lease>): void {
    this.#count(id, lease, -1)
    this.#count(id, Object.assign(lease, change), 1)
  }

  #count(id: LeaseId, lease: Lease, sign: 1 | -1): void {
    const { ttlMs, endsWhenEmpty, expiresAtMs: end, lock = '' } = lease
    const seed = endsWhenEmpty ? 2 : 1
    const fixed = hashSequence(hashNumber(hashNumber(seed, id), ttlMs), lock)
    const hash = typeof end === 'number' ? hashNumber(fixed, end) : hashSequence(fixed, end)
    this.#sum = (this.#sum + sign * hash) | 0
  }
}

/** Returns whether the time of a lease is over, or whether it is empty and may end early. */
function hasExpired(lease: Lease, expiresAtMs: number, nowMs: number): boolean {
  if (expiresAtMs <= nowMs) return true
  const renewedAtMs = expiresAtMs - lease.ttlMs
  return lease.endsWhenEmpty && renewedAtMs + EMPTY_LEASE_MS <= nowMs && lease.keys.size === 0
}
