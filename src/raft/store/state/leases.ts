/**
 * Leases, and the locks that they hold or wait for, timed by the store's replicated clock.
 *
 * While leases exist, the leader writes its clock to the log every 500 ms, in a `time` entry. A
 * lease therefore expires at the same log entry on every replica. Only the difference between two
 * entries of the same leader advances the clock, so an election neither restarts nor shortens a
 * lease. Late entries of a former leader are ignored, and the clock stops while there is no leader.
 *
 * A lease's TTL starts at the second `time` entry after its renewal, because that entry was
 * certainly written after the renewal was requested. A lease thus lasts up to 1.5 s longer than
 * requested, and never shorter.
 *
 * The exception is a lease that was granted for the `ttlMs` of a write. Each rewrite of a key moves
 * the key to a new lease, so empty leases would pile up for their whole `ttlMs`. Such a lease also
 * ends once it has had neither a key nor a renewal for `EMPTY_LEASE_MS`. It does not end with its
 * last key, because a program may delete a key and then pass that key's `lease` to another write.
 */
import type { LeaderClock, LeaseId } from './store-command.ts'
import { hashNumber, hashSequence } from './digest.ts'

/** How long a lease without keys waits for a write. Changing it requires a new store version. */
export const EMPTY_LEASE_MS = 600_000

interface Lease {
  readonly ttlMs: number
  /**
   * Whether the lease ends early after `EMPTY_LEASE_MS` with neither a key nor a renewal. It is set
   * for the leases of writes with `ttlMs`. Always false below store version 4.
   */
  readonly endsWhenEmpty: boolean
  /** When the lease most recently lost its last key, or 0. Always 0 unless `endsWhenEmpty`. */
  emptiedAtMs: number
  /**
   * The expiry time. After a grant or renewal, it is `new` until the first `time` entry is applied,
   * and then `seen` until the second.
   */
  expiresAtMs: number | 'new' | 'seen'
  /** The keys to delete when the lease ends. */
  readonly keys: Set<string>
  /** The name of the lock that the lease holds or waits for. */
  lock: string | undefined
}

/** A lease in a snapshot. The last two elements exist only from store version 4 on. */
type SavedLease = readonly [
  id: LeaseId,
  ttlMs: number,
  expiresAtMs: Lease['expiresAtMs'],
  endsWhenEmpty?: true,
  emptiedAtMs?: number,
]

/** The leases and locks as saved in a snapshot. */
export interface SavedLeases {
  readonly nowMs: number
  readonly clock: LeaderClock
  readonly leases: readonly SavedLease[]
  /** Each lock's queue of leases, with the holder first. */
  readonly locks: readonly (readonly [name: string, leases: readonly LeaseId[]])[]
}

/** The leases of one store. */
export class Leases {
  nowMs = 0
  #clock: LeaderClock = { leader: 0, atMs: 0 }
  readonly #leases = new Map<LeaseId, Lease>()
  readonly #locks = new Map<string, LeaseId[]>()
  /** The sum of the leases' hashes. */
  #sum = 0
  #shortestTtlMs = Infinity

  /**
   * The shortest `ttlMs` of any lease. It may reflect an ended lease until the next `time` entry.
   */
  get shortestTtlMs(): number {
    return this.size === 0 ? Infinity : this.#shortestTtlMs
  }

  get size(): number {
    return this.#leases.size
  }

  /**
   * A hash of the clock, leases and locks. The order of a lock's queue need not be hashed, because
   * it follows from the lease ids.
   */
  get hash(): number {
    return hashNumber(hashNumber(this.#sum, this.nowMs), this.#clock.leader)
  }

  has(lease: LeaseId): boolean {
    return this.#leases.has(lease)
  }

  /**
   * Returns how long the keys of a write with `ttlMs` have left, or 0 if the lease has ended.
   * Returns undefined for any other lease, and for those that were granted below store version 4.
   */
  remainingMs(id: LeaseId): number | undefined {
    const lease = this.#leases.get(id)
    if (lease === undefined) return 0
    const { endsWhenEmpty, expiresAtMs, ttlMs } = lease
    if (!endsWhenEmpty) return undefined
    return typeof expiresAtMs === 'number' ? expiresAtMs - this.nowMs : ttlMs
  }

  grant(
    id: LeaseId,
    ttlMs: number,
    endsWhenEmpty = false,
    expiresAtMs: Lease['expiresAtMs'] = 'new',
    emptiedAtMs = 0,
  ): void {
    const keys = new Set<string>()
    const lease: Lease = { ttlMs, endsWhenEmpty, emptiedAtMs, expiresAtMs, keys, lock: undefined }
    this.#shortestTtlMs = Math.min(this.shortestTtlMs, ttlMs)
    this.#leases.set(id, lease)
    this.#count(id, lease, 1)
  }

  /** @returns whether the lease exists */
  renew(lease: LeaseId): boolean {
    const found = this.#leases.get(lease)
    if (found !== undefined) this.#change(lease, found, { expiresAtMs: 'new' })
    return found !== undefined
  }

  /** Advances the clock. Returns the expired leases, which the caller must end. */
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
    const found = this.#leases.get(lease)
    if (found === undefined) return
    found.keys.delete(key)
    if (found.endsWhenEmpty && found.keys.size === 0)
      this.#change(lease, found, { emptiedAtMs: this.nowMs })
  }

  detachWhere(matches: (key: string) => boolean): void {
    for (const [id, { keys }] of this.#leases) {
      for (const key of keys) if (matches(key)) this.detach(id, key)
    }
  }

  /** Adds a lease to a lock's queue. @returns whether the lock was free */
  queue(name: string, lease: LeaseId): boolean {
    const waiting = this.#locks.get(name)
    const found = this.#leases.get(lease)
    if (found !== undefined) this.#change(lease, found, { lock: name })
    if (waiting === undefined) this.#locks.set(name, [lease])
    else waiting.push(lease)
    return waiting === undefined
  }

  /** Each lock's queue of leases, with the holder first. */
  get queues(): ReadonlyMap<string, readonly LeaseId[]> {
    return this.#locks
  }

  holderOf(name: string): LeaseId | undefined {
    return this.#locks.get(name)?.[0]
  }

  /** Removes a lease. Returns its keys, and the name of its lock if it was the holder. */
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

  /** Returns a copy of all leases and locks, for a snapshot. */
  save(): SavedLeases {
    return {
      nowMs: this.nowMs,
      clock: this.#clock,
      leases: [...this.#leases].map(([id, lease]): SavedLease => {
        const common = [id, lease.ttlMs, lease.expiresAtMs] as const
        return lease.endsWhenEmpty ? [...common, true, lease.emptiedAtMs] : common
      }),
      locks: [...this.#locks].map(([name, leases]) => [name, [...leases]] as const),
    }
  }

  /** Loads the leases from a snapshot. Must be called before the keys are loaded. */
  restore({ nowMs, clock, leases, locks }: SavedLeases): void {
    this.nowMs = nowMs
    this.#clock = clock
    for (const [id, ttlMs, expiresAtMs, endsWhenEmpty, emptiedAtMs] of leases) {
      this.grant(id, ttlMs, endsWhenEmpty, expiresAtMs, emptiedAtMs)
    }
    for (const [name, waiting] of locks) for (const lease of waiting) this.queue(name, lease)
  }

  #change(id: LeaseId, lease: Lease, change: Partial<Lease>): void {
    this.#count(id, lease, -1)
    this.#count(id, Object.assign(lease, change), 1)
  }

  #count(id: LeaseId, lease: Lease, sign: 1 | -1): void {
    const { ttlMs, endsWhenEmpty, emptiedAtMs, expiresAtMs: end, lock = '' } = lease
    const seed = endsWhenEmpty ? hashNumber(2, emptiedAtMs) : 1
    const fixed = hashSequence(hashNumber(hashNumber(seed, id), ttlMs), lock)
    const hash = typeof end === 'number' ? hashNumber(fixed, end) : hashSequence(fixed, end)
    this.#sum = (this.#sum + sign * hash) | 0
  }
}

/** Returns whether a lease has expired, either normally or early because it has no keys. */
function hasExpired(lease: Lease, expiresAtMs: number, nowMs: number): boolean {
  if (expiresAtMs <= nowMs) return true
  if (!lease.endsWhenEmpty || lease.keys.size > 0) return false
  const renewedAtMs = expiresAtMs - lease.ttlMs
  return Math.max(renewedAtMs, lease.emptiedAtMs) + EMPTY_LEASE_MS <= nowMs
}
