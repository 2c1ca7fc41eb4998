/** The commands of a store, and what they result in. */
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

/** What a transaction does to a key. */
export type StoreWrite =
  | {
      readonly type: 'put'
      readonly key: string
      readonly value?: unknown
      /** From version 2 on: the encoded value, instead of `value`. */
      readonly data?: Uint8Array
      /** The size of the encoded value. */
      readonly bytes: number
      readonly lease?: LeaseId | undefined
    }
  | { readonly type: 'delete'; readonly key: string }

/** Holds where the key has this revision; 0: where it does not exist. */
export interface StoreCondition {
  readonly key: string
  readonly revision: Revision
}

/** The limits of a store: those of its leader, which writes them into the log. */
export interface StoreLimits {
  /** It refuses to grow beyond this. */
  readonly maxBytes: number
  readonly maxLeaseMs: number
}

/** What the clock of a leader has shown. */
export interface LeaderClock {
  /** Larger than that of former leaders. */
  readonly leader: number
  readonly atMs: number
}

/** What goes through the log. */
export type StoreCommand =
  | {
      readonly type: 'transact'
      /** All must hold for `then`; otherwise `else` is done. */
      readonly if: readonly StoreCondition[]
      readonly then: readonly StoreWrite[]
      readonly else: readonly StoreWrite[]
    }
  /** `endsWhenEmpty` marks the lease of a write with `ttlMs`. It is ignored below version 4. */
  | { readonly type: 'grant'; readonly ttlMs: number; readonly endsWhenEmpty?: true | undefined }
  /** `leaving` is the holder's pid: the members revoke the lease once that node has closed. */
  | { readonly type: 'renew'; readonly lease: LeaseId; readonly leaving?: Pid | undefined }
  /** `noRoomAt`, from version 3 on: the lease is that of a restore which this member cannot store. */
  | { readonly type: 'revoke'; readonly lease: LeaseId; readonly noRoomAt?: Pid | undefined }
  /** From version 3 on. The empty prefix leaves out the store's own keys. */
  | { readonly type: 'delete-prefix'; readonly prefix: string }
  /** Queues for a lock, with a lease of its own. */
  | { readonly type: 'lock'; readonly name: string; readonly ttlMs: number }
  /** The clock of the store goes on: see `leases.ts`. */
  | ({ readonly type: 'time' } & LeaderClock)
  | ({ readonly type: 'limits' } & StoreLimits)
  | RestoreCommand

/** From version 2 on: see `staged-restore.ts`. */
export type RestoreCommand =
  /** Grants the lease of a restore, whose revisions start at `floor` or above. Ends any other. */
  | {
      readonly type: 'restore-begin'
      readonly floor: Revision
      readonly ttlMs: number
      /** What its keys will take in a snapshot. Each member compares that with its disk. */
      readonly bytes?: number | undefined
    }
  | {
      readonly type: 'restore-keys'
      readonly lease: LeaseId
      readonly keys: readonly string[]
      /** Encoded. */
      readonly values: readonly Uint8Array[]
    }
  | { readonly type: 'restore-commit'; readonly lease: LeaseId }

/** The highest floor of a restore: it leaves 10^15 revisions that are safe integers. */
export const FLOOR_MAX = 8e15

/** What became of a transaction: `full` and `no-lease` have changed nothing. */
export interface TransactResult {
  readonly outcome: 'then' | 'else' | 'full' | 'no-lease'
  /** The revision of the store afterwards. */
  readonly revision: Revision
  /** Of `delete-prefix`: how many keys it has removed. */
  readonly deleted?: number
  /** Of a restore that has lost its lease: the member whose disk is too small for it. */
  readonly noRoomAt?: Pid
}

/**
 * The result of a command: of a transaction; the lease that it grants, or the longest one that
 * there could be; whether a lease is there.
 */
export type StoreResult =
  TransactResult | LeaseId | { readonly maxLeaseMs: number } | boolean | null

/**
 * Returns the keys that a transaction may write. Other changes only keep their place in the
 * order of a handle's writes, and what keeps a lease alive is not ordered at all.
 */
export function keysOf(command: StoreCommand): readonly string[] | undefined {
  if (command.type === 'transact') {
    const writes = command.else.length === 0 ? command.then : [...command.then, ...command.else]
    return writes.map(({ key }) => key)
  }
  const isRenewal = command.type === 'renew' && command.leaving === undefined
  return isRenewal || command.type === 'grant' ? undefined : []
}

/** Returns whether a value is a command. Other programs may send anything. */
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
