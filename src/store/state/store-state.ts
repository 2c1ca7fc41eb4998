/** The state of a store: keys, leases, locks and a clock. The same commands give the same state. */
import type {
  LeaseId,
  Revision,
  StoreChange,
  StoreCommand,
  StoreCondition,
  StoreEntry,
  StoreLimits,
  StoreResult,
  StoreWrite,
  TransactResult,
} from './store-command.ts'
import type { ChangeBatch, StoreAnswer, StoreQuery } from './store-query.ts'
import { EntryList } from './entry-list.ts'
import { History, bytesOf } from './history.ts'
import type { Index } from '../../consensus/raft/raft-log.ts'
import { Leases } from './leases.ts'

/** Keys of the store itself begin so. Those of its users do not. */
export const INTERNAL = '\0'

/** Returns the key that says which lease holds a lock. Its revision is the token. */
export function lockKey(name: string): string {
  return `${INTERNAL}lock/${name}`
}

/** What a snapshot has. */
type SavedPart =
  | { readonly type: 'entries'; readonly entries: readonly StoreEntry[] }
  | { readonly type: 'changes'; readonly changes: readonly StoreChange[] }
  | { readonly type: 'leases'; readonly leases: ReturnType<Leases['save']> }
  | { readonly type: 'head'; readonly revision: Revision; readonly limits: StoreLimits }

const PART_CHANGES = 100
/** Until the first leader has written its own. */
const DEFAULT_LIMITS: StoreLimits = { maxBytes: 256 * 1024 * 1024, maxLeaseMs: 600_000 }

/** A store. */
export class StoreState {
  /** That of the latest change. */
  revision: Revision = 0
  /** Σ bytes of the values and keys. */
  bytes = 0
  limits = DEFAULT_LIMITS
  /** Equal for stores with the same keys, revisions and leases of keys. */
  hash = 0
  readonly #history = new History()
  readonly #entries = new Map<string, StoreEntry>()
  readonly #sorted = new EntryList<StoreEntry>()
  readonly #leases = new Leases()

  /** Whether the clock has to go on. */
  get hasLeases(): boolean {
    return this.#leases.size > 0
  }

  /** The time of the store, in milliseconds since its beginning. */
  get nowMs(): number {
    return this.#leases.nowMs
  }

  get(key: string): StoreEntry | undefined {
    return this.#entries.get(key)
  }

  /** @param bytesMax how much the answer may have, but for its last entry */
  read(query: StoreQuery, bytesMax = Infinity): StoreAnswer {
    const { revision } = this
    if (query.type === 'get') {
      const entry = this.#entries.get(query.key)
      return { entries: entry === undefined ? [] : [entry], revision }
    }
    const { prefix, limit } = query
    const entries: StoreEntry[] = []
    let bytes = 0
    for (const entry of this.#sorted.from(firstKeyOf(query))) {
      if (entries.length >= limit || !entry.key.startsWith(prefix)) break
      if (bytes >= bytesMax) return { entries, revision, rest: entry.key }
      entries.push(entry)
      bytes += entry.bytes
    }
    return { entries, revision }
  }

  /**
   * Returns the changes of the keys with a prefix, from a revision on; undefined where some of them
   * are forgotten.
   *
   * @param bytesMax how much they may have, but for the last one
   */
  changes(prefix: string, first: Revision, bytesMax = Infinity): ChangeBatch | undefined {
    if (first > this.revision) return { changes: [], next: first }
    const all = this.#history.from(first)
    if (all === undefined) return undefined
    const changes: StoreChange[] = []
    let next = first
    let bytes = 0
    for (const change of all) {
      if (bytes >= bytesMax) break
      next++
      const { key } = change
      if (!key.startsWith(prefix) || (prefix === '' && key.startsWith(INTERNAL))) continue
      changes.push(change)
      bytes += bytesOf(change)
    }
    return { changes, next }
  }

  apply(command: StoreCommand, index: Index): StoreResult {
    switch (command.type) {
      case 'transact':
        return this.#transact(command)
      case 'grant':
        return this.#grant(index, command.ttlMs) ?? index
      case 'renew':
        return this.#leases.renew(command.lease)
      case 'revoke':
        this.#end([command.lease])
        return null
      case 'lock': {
        const refusal = this.#grant(index, command.ttlMs)
        if (refusal !== undefined) return refusal
        if (this.#leases.queue(command.name, index)) this.#giveLock(command.name)
        return index
      }
      case 'time':
        this.#end(this.#leases.advance(command))
        return null
      case 'limits': {
        const { maxBytes, maxLeaseMs } = command
        this.limits = { maxBytes, maxLeaseMs }
        return null
      }
    }
  }

  /** Returns what a snapshot has. Later commands change none of it. */
  save(): readonly SavedPart[] {
    const parts: SavedPart[] = [
      { type: 'head', revision: this.revision, limits: this.limits },
      { type: 'leases', leases: this.#leases.save() },
      ...this.#sorted.save().map((entries) => ({ type: 'entries', entries }) as const),
    ]
    const changes = this.#history.save()
    for (let at = 0; at < changes.length; at += PART_CHANGES) {
      parts.push({ type: 'changes', changes: changes.slice(at, at + PART_CHANGES) })
    }
    return parts
  }

  load(part: SavedPart): void {
    if (part.type === 'head') {
      this.revision = part.revision
      this.limits = part.limits
    } else if (part.type === 'leases') this.#leases.restore(part.leases)
    else if (part.type === 'changes') for (const change of part.changes) this.#history.add(change)
    else for (const entry of part.entries) this.#set(entry)
  }

  /** @returns the longest lease, where this one is longer */
  #grant(lease: LeaseId, ttlMs: number): { readonly maxLeaseMs: number } | undefined {
    const { maxLeaseMs } = this.limits
    if (ttlMs > maxLeaseMs) return { maxLeaseMs }
    this.#leases.grant(lease, ttlMs)
    return undefined
  }

  #transact(command: Extract<StoreCommand, { readonly type: 'transact' }>): TransactResult {
    const holds = command.if.every((condition) => this.#holds(condition))
    const writes = holds ? command.then : command.else
    const problem = this.#problemOf(writes)
    if (problem !== undefined) return { outcome: problem, revision: this.revision }
    for (const write of writes) {
      if (write.type === 'put') this.#put(write)
      else this.#delete(write.key)
    }
    return { outcome: holds ? 'then' : 'else', revision: this.revision }
  }

  #holds({ key, revision }: StoreCondition): boolean {
    return (this.#entries.get(key)?.revision ?? 0) === revision
  }

  /** A transaction is done as a whole, or not at all. */
  #problemOf(writes: readonly StoreWrite[]): 'full' | 'no-lease' | undefined {
    let added = 0
    for (const write of writes) {
      const before = this.#entries.get(write.key)?.bytes ?? 0
      if (write.type === 'delete') {
        added -= before
        continue
      }
      added += sizeOf(write) - before
      if (write.lease !== undefined && !this.#leases.has(write.lease)) return 'no-lease'
    }
    return added > 0 && this.bytes + added > this.limits.maxBytes ? 'full' : undefined
  }

  #put(write: Extract<StoreWrite, { readonly type: 'put' }>): void {
    const { key, value, lease } = write
    const revision = ++this.revision
    const created = this.#entries.get(key)?.created ?? revision
    const place = { key, value, created, revision, bytes: sizeOf(write) }
    const entry = lease === undefined ? place : { ...place, lease }
    this.#set(entry)
    this.#history.add({ type: 'put', ...entry })
  }

  #set(entry: StoreEntry): void {
    const { key, lease } = entry
    this.#forget(this.#entries.get(key))
    if (lease !== undefined) this.#leases.attach(lease, key)
    this.bytes += entry.bytes
    this.hash ^= hashOf(entry)
    this.#entries.set(key, entry)
    this.#sorted.set(entry)
  }

  /** Takes back what an entry has added to the sums. */
  #forget(entry: StoreEntry | undefined): void {
    if (entry === undefined) return
    if (entry.lease !== undefined) this.#leases.detach(entry.lease, entry.key)
    this.bytes -= entry.bytes
    this.hash ^= hashOf(entry)
  }

  #delete(key: string): void {
    const before = this.#entries.get(key)
    if (before === undefined) return
    this.#forget(before)
    this.#entries.delete(key)
    this.#sorted.remove(key)
    this.#history.add({ type: 'delete', key, revision: ++this.revision })
  }

  /** Ends leases, with their keys and locks. */
  #end(leases: readonly LeaseId[]): void {
    for (const lease of leases) {
      const { keys, lock } = this.#leases.end(lease)
      for (const key of keys) this.#delete(key)
      if (lock !== undefined) this.#giveLock(lock)
    }
  }

  /** Gives a lock to the lease that waits for the longest time. */
  #giveLock(name: string): void {
    const lease = this.#leases.holderOf(name)
    const key = lockKey(name)
    if (lease === undefined) this.#delete(key)
    else this.#put({ type: 'put', key, value: lease, bytes: 0 })
  }
}

function sizeOf({ key, bytes }: Extract<StoreWrite, { readonly type: 'put' }>): number {
  return key.length + bytes
}

/** The keys of the store itself are before all others. */
function firstKeyOf({ prefix, first }: Extract<StoreQuery, { readonly type: 'list' }>): string {
  const start = first > prefix ? first : prefix
  return start === '' ? String.fromCharCode(INTERNAL.charCodeAt(0) + 1) : start
}

/** The value is that of the command with this revision, so that it need not be hashed (FNV-1a). */
function hashOf({ key, revision, created, lease = 0 }: StoreEntry): number {
  let hash = 2_166_136_261
  const add = (number: number): void => void (hash = Math.imul(hash ^ number, 16_777_619))
  for (let at = 0; at < key.length; at++) add(key.charCodeAt(at))
  add(revision)
  add(created)
  add(lease)
  return hash
}
