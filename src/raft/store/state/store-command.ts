/** The commands of a store, and their results. */
import { isBytes } from '../../../common/base/built-ins.ts'
import { isCount, isObject } from '../../../common/base/fields.ts'
import type { Pid } from '../../../common/model/pid.ts'

/**
 * The sequence number of a change to a store. Each change gets the next number, but a restore or a
 * recovery skips ahead.
 */
export type Revision = number

/** A key with its value. */
export interface StoreEntry<Value = unknown> {
  readonly key: string
  readonly value: Value
  /** The revision at which the key was created. */
  readonly created: Revision
  /** The revision at which the value was last written. */
  readonly revision: Revision
  /** The lease that the key is attached to. The key is deleted when the lease ends. */
  readonly lease?: LeaseId | undefined
  /** The combined size of the key and the encoded value, in bytes. */
  readonly bytes: number
}

/** A change to one key. */
export type StoreChange<Value = unknown> = (
  | ({ readonly type: 'put' } & StoreEntry<Value>)
  | { readonly type: 'delete'; readonly key: string; readonly revision: Revision }
) & {
  /**
   * True if the next change in the watch belongs to the same transaction. Absent on a transaction's
   * last change.
   */
  readonly hasMore?: true | undefined
}

/** Identifies a lease by the index of the log entry that granted it. */
export type LeaseId = number

/** A transaction's write to one key. */
export type StoreWrite =
  | {
      readonly type: 'put'
      readonly key: string
      readonly value?: unknown
      /** The encoded value. From store version 2 on, it can be sent instead of `value`. */
      readonly data?: Uint8Array
      /** The size of the encoded value. */
      readonly bytes: number
      readonly lease?: LeaseId | undefined
    }
  | { readonly type: 'delete'; readonly key: string }

/**
 * A condition that holds if the key has this revision. Revision 0 means that the key must not
 * exist.
 */
export interface StoreCondition {
  readonly key: string
  readonly revision: Revision
}

/**
 * The limits of a store. The leader writes its own limits to the log, and all replicas use them.
 */
export interface StoreLimits {
  /** Maximum total size of the keys and values, or `FULL_BYTES`. */
  readonly maxBytes: number
  /** Maximum `ttlMs` of a lease, or `UNSET_LEASE_MS`. */
  readonly maxLeaseMs: number
}

/** The `maxBytes` of a store that has filled its share of the leader's heap, and must not grow. */
export const FULL_BYTES = 0

/**
 * The `maxLeaseMs` of a leader without that option. It exceeds every key's `ttlMs`, and is too odd
 * to be mistaken for an application's limit.
 */
export const UNSET_LEASE_MS = 2 ** 53 + 600_000

/** The limits of a store, and the total size of its keys and values. */
export interface StoreUsage extends StoreLimits {
  readonly bytes: number
}

/** A reading of a leader's clock. */
export interface LeaderClock {
  /** Identifies the leadership. Each new leader has a higher number. */
  readonly leader: number
  readonly atMs: number
}

/** A command in the store's Raft log. */
export type StoreCommand =
  | {
      readonly type: 'transact'
      /**
       * The conditions. If all hold, the `then` writes are applied, and otherwise the `else`
       * writes.
       */
      readonly if: readonly StoreCondition[]
      readonly then: readonly StoreWrite[]
      readonly else: readonly StoreWrite[]
      /** Marks a restore's writes and their leases for `HeapWatch`. `apply` ignores it. */
      readonly isRestore?: true
    }
  /**
   * Grants a lease. `endsWhenEmpty` marks a lease for a write with `ttlMs`, and is ignored below
   * version 4.
   */
  | {
      readonly type: 'grant'
      readonly ttlMs: number
      readonly endsWhenEmpty?: true | undefined
      readonly isRestore?: true
    }
  /**
   * Renews a lease. The closing holder of a lock sets `leaving` to its pid, so that the members
   * revoke the lease once that node has closed.
   */
  | { readonly type: 'renew'; readonly lease: LeaseId; readonly leaving?: Pid | undefined }
  /**
   * Revokes a lease. From version 3 on, `noRoomAt` is the member whose disk is too small for the
   * restore that owns the lease.
   */
  | { readonly type: 'revoke'; readonly lease: LeaseId; readonly noRoomAt?: Pid | undefined }
  /** Requires store version 3. The empty prefix does not match the store's internal keys. */
  | { readonly type: 'delete-prefix'; readonly prefix: string }
  /** Grants a new lease, and adds it to the lock's queue. */
  | { readonly type: 'lock'; readonly name: string; readonly ttlMs: number }
  /** Advances the store's clock. See `leases.ts`. */
  | ({ readonly type: 'time' } & LeaderClock)
  | ({ readonly type: 'limits' } & StoreLimits)
  | RestoreCommand

/** The commands that restore a backup. They require store version 2. See `staged-restore.ts`. */
export type RestoreCommand =
  /**
   * Starts a restore, grants its lease, and aborts any other restore. The restored keys get
   * revisions from `floor` or higher.
   */
  | {
      readonly type: 'restore-begin'
      readonly floor: Revision
      readonly ttlMs: number
      /**
       * The size of the restored keys in a snapshot. Each member checks that they fit on its disk.
       */
      readonly bytes?: number | undefined
    }
  | {
      readonly type: 'restore-keys'
      readonly lease: LeaseId
      readonly keys: readonly string[]
      /** The encoded values. */
      readonly values: readonly Uint8Array[]
    }
  | { readonly type: 'restore-commit'; readonly lease: LeaseId }

/**
 * Maximum `floor` (lowest revision) of a restore. It leaves 10^15 revisions that are safe integers.
 */
export const FLOOR_MAX = 8e15

/**
 * The result of `transact`, `delete-prefix`, `restore-keys` or `restore-commit`. With the outcome
 * `full` or `no-lease`, no key was changed.
 */
export interface TransactResult {
  readonly outcome: 'then' | 'else' | 'full' | 'no-lease'
  /** The store's revision after the command. */
  readonly revision: Revision
  /** The number of keys that a `delete-prefix` removed. */
  readonly deleted?: number
  /** The member whose disk is too small, if a restore was aborted for that reason. */
  readonly noRoomAt?: Pid
}

/**
 * The result of a command: a transaction's outcome, the id of a granted lease, the limit that a
 * refused lease exceeds, whether a renewed lease exists, or null.
 */
export type StoreResult =
  TransactResult | LeaseId | { readonly maxLeaseMs: number } | boolean | null

/**
 * Returns the keys that a transaction may write, so that `KeySequencer` can keep the writes to each
 * key in order. Grants and plain renewals get `undefined`, which lets them overtake held commands.
 * Other commands get an empty list, and wait behind held commands.
 */
export function keysOf(command: StoreCommand): readonly string[] | undefined {
  if (command.type === 'transact') {
    const writes = command.else.length === 0 ? command.then : [...command.then, ...command.else]
    return writes.map(({ key }) => key)
  }
  const isRenewal = command.type === 'renew' && command.leaving === undefined
  return isRenewal || command.type === 'grant' ? undefined : []
}

/** Returns whether a value is a valid store command. Other programs may send anything. */
export function isStoreCommand(value: unknown): value is StoreCommand {
  if (!isObject(value)) return false
  const { type, ttlMs, lease, name, leader, atMs, maxBytes, maxLeaseMs } = value
  switch (type) {
    case 'transact':
      return (
        isListOf(value['if'], isCondition) &&
        isListOf(value['then'], isWrite) &&
        isListOf(value['else'], isWrite)
      )
    case 'grant':
      return isTime(ttlMs)
    case 'renew':
    case 'revoke':
    case 'restore-commit':
      return isCount(lease)
    case 'restore-begin':
      return isCount(value['floor']) && value['floor'] <= FLOOR_MAX && isTime(ttlMs)
    case 'restore-keys':
      return isCount(lease) && areEntries(value['keys'], value['values'])
    case 'delete-prefix':
      return typeof value['prefix'] === 'string'
    case 'lock':
      return typeof name === 'string' && isTime(ttlMs)
    case 'time':
      return isCount(leader) && isTime(atMs)
    case 'limits':
      return isTime(maxBytes) && isTime(maxLeaseMs)
  }
  return false
}

function areEntries(keys: unknown, values: unknown): boolean {
  if (!Array.isArray(keys) || !Array.isArray(values)) return false
  return keys.every(
    (key, at) => typeof key === 'string' && isBytes(values[at]) && values[at].length > 0,
  )
}

function isCondition(value: unknown): value is StoreCondition {
  return isObject(value) && typeof value['key'] === 'string' && isCount(value['revision'])
}

function isWrite(value: unknown): value is StoreWrite {
  if (!isObject(value) || typeof value['key'] !== 'string') return false
  const { type, bytes, lease } = value
  return (
    type === 'delete' ||
    (type === 'put' && isTime(bytes) && (lease === undefined || isCount(lease)))
  )
}

function isListOf(value: unknown, isItem: (item: unknown) => boolean): boolean {
  return Array.isArray(value) && value.every(isItem)
}

function isTime(value: unknown): value is number {
  return typeof value === 'number' && value >= 0
}
