/** The types of a store, and the options of `openStore`. */
/// <reference lib="esnext.disposable" preserve="true" />
import type { Observable, ObservableInput, SchedulerLike } from 'rxjs'
import type { AnySchema, InputOf, OutputOf } from '../../ports/schema.ts'
import type { Sink } from '../../messaging/sink.ts'
import type { Revision, StoreChange, StoreEntry } from '../state/store-command.ts'
import type { ReadOptions, Replica, ReplicaOptions } from '../../replication/replica.ts'

/** Options of a store with or without a replica. */
export interface ClientOptions {
  /** The largest encoded value, in bytes. Default: 1 MiB, which is also the largest limit. */
  readonly maxValueBytes?: number | undefined
  /**
   * What all values match: an io-ts codec, a Standard Schema or a type guard. A write of another
   * value throws; a read of one errors with `VALUE_INVALID`.
   */
  readonly schema?: AnySchema | undefined
  /** Default: `asyncScheduler`. */
  readonly scheduler?: SchedulerLike | undefined
}

/** Configures a store: the options of a replica, and limits. Those of the leader count. */
export interface StoreOptions
  extends Omit<ReplicaOptions<never, never, never>, 'machine' | 'scheduler'>, ClientOptions {
  /**
   * All keys and values together, in bytes; above it, writes fail with `STORE_FULL`, and deletions
   * work. Default: 256 MiB.
   */
  readonly maxStoreBytes?: number | undefined
  /** The longest lease, in milliseconds. Default: 600,000. */
  readonly maxLeaseMs?: number | undefined
}

/** How a store is read. */
export interface StoreReadOptions {
  /** As the `mode` of `Replica.read`. Default: `linearizable`. */
  readonly read?: ReadOptions['mode'] | undefined
}

/** What a write did. */
export interface Written {
  /** That of its last change. */
  readonly revision: Revision
}

/** What a conditional write did. */
export interface TransactionResult extends Written {
  /** Whether the conditions were met, and `then` was done. */
  readonly isDone: boolean
}

/** A write of a transaction. */
export type TransactionWrite<Value = unknown> =
  | { readonly put: string; readonly value: Value; readonly lease?: Lease | undefined }
  | { readonly delete: string }

/** Holds where the key has this revision; 0: where it does not exist. */
export interface Condition {
  readonly key: string
  readonly ifRevision: Revision
}

/** Writes that take effect together, if all conditions are met; otherwise those of `else` do. */
export interface Transaction<Value = unknown> {
  readonly if?: readonly Condition[] | undefined
  readonly then: readonly TransactionWrite<Value>[]
  readonly else?: readonly TransactionWrite<Value>[] | undefined
}

/** A lease that is held. */
export interface Lease {
  readonly lease: number
}

/** A lock that is held. */
export interface HeldLock extends Lease {
  /**
   * Larger than that of every earlier holder. Pass it to what the lock protects, and let that
   * refuse smaller ones.
   */
  readonly token: Revision
}

/** The lock under which a job runs. */
export interface JobLock extends HeldLock {
  /** Aborts when the subscriber leaves, the lock is lost, or the store closes. Not enumerable. */
  readonly signal: AbortSignal
}

/** An entry whose value does not match the schema of a view. */
export interface RejectedEntry {
  readonly entry: StoreEntry
  readonly issues: readonly string[]
}

/** What `watchAll` emits: the whole state, or changes that follow the last emission. */
export type StoreUpdate<Value = unknown> =
  | {
      readonly type: 'state'
      readonly entries: readonly StoreEntry<Value>[]
      readonly revision: Revision
    }
  | {
      readonly type: 'changes'
      readonly changes: readonly StoreChange<Value>[]
      readonly revision: Revision
    }

/**
 * What a linearizable key-value store does. `Value` is what is read, `Input` what is written: they
 * differ only where the store has a schema that converts values.
 */
export interface StoreCalls<Value = unknown, Input = Value> {
  /**
   * Sets a key at the first subscription, and emits the revision once a majority has it on its
   * disks. Another subscription joins the same write, so that `retry` writes once. It errors with
   * `INVALID_ARGUMENT`, `STORE_FULL`, `LEASE_LOST`, and as `propose` of a replica does.
   *
   * @param options.lease the key ends with it
   */
  put(
    key: string,
    value: Input,
    options?: { readonly lease?: Lease | undefined },
  ): Observable<Written>
  /** Emits the entry of a key, or undefined. */
  get(key: string, options?: StoreReadOptions): Observable<StoreEntry<Value> | undefined>
  /** Sets a key if it has this revision; 0: if it does not exist. */
  cas(
    key: string,
    condition: { readonly ifRevision: Revision },
    value: Input,
  ): Observable<TransactionResult>
  /** Removes a key. One that does not exist is no error. */
  delete(key: string): Observable<Written>
  /** Emits the entries whose keys begin with `prefix`, in order; from the key `first` on. */
  list(
    prefix: string,
    options?: StoreReadOptions & {
      readonly limit?: number | undefined
      readonly first?: string | undefined
    },
  ): Observable<readonly StoreEntry<Value>[]>
  /** Does several writes together, or none of them: up to 100. */
  transact(transaction: Transaction<Input>): Observable<TransactionResult>
  /**
   * Emits each change of the keys that begin with `prefix`, once and in order: those from the
   * revision `from` on, or else later ones, including every write that this store makes after the
   * subscription. It errors with `REVISION_COMPACTED` if it has missed changes that the store no
   * longer has.
   */
  watch(
    prefix: string,
    options?: { readonly from?: Revision | undefined },
  ): Observable<StoreChange<Value>>
  /**
   * Emits the entries whose keys begin with `prefix`, and then all changes. Where it could not
   * follow, or the replica of this process was repaired, it emits the entries again.
   */
  watchAll(prefix: string): Observable<StoreUpdate<Value>>
  /**
   * Holds a lease while it is subscribed to: emits once it is granted, keeps it alive, and ends it
   * at the end of the subscription. Errors with `LEASE_LOST` before it could have expired.
   */
  lease(ttlMs: number): Observable<Lease>
  /**
   * A lock alone is not safe: a process that stands still believes that it holds one which another
   * process has by now. What protects is the token: let what you write to refuse smaller ones.
   *
   * Emits once this subscriber holds the lock, and releases it at the end of the subscription.
   * Errors with `LOCK_LOST`.
   */
  lock(name: string, options: { readonly ttlMs: number }): Observable<HeldLock>
  /**
   * Subscribes to what `project` returns at one subscriber of the whole cluster at a time: when
   * that ends, at the next one. It is a lock, with the same limits.
   */
  singleton<T>(
    name: string,
    project: (lock: HeldLock) => ObservableInput<T>,
    options?: { readonly ttlMs?: number | undefined },
  ): Observable<T>
}

/** The calls on keys, of a whole store or of one prefix. */
export interface StoreView<Value = unknown, Input = Value> extends Omit<
  StoreCalls<Value, Input>,
  'lease' | 'lock' | 'singleton'
> {
  /**
   * Reads a key, and writes what `change` returns unless the key has changed meanwhile; then it
   * tries again. The key keeps its lease. Subscribe to the result, or await it.
   *
   * ```ts no-run
   * const { value } = await counters.update('visits', (count = 0) => count + 1)
   * ```
   *
   * Like `put`, it writes once however often it is subscribed to. It errors as `get` and `put` do,
   * with what `change` throws, and with `INVALID_ARGUMENT` if `change` returns undefined.
   *
   * @param change gets undefined for a missing key, and may run several times
   */
  update(
    key: string,
    change: (value: Value | undefined) => Input | PromiseLike<Input>,
  ): Observable<Written & { readonly value: Input }> &
    PromiseLike<Written & { readonly value: Input }>
  /**
   * Removes all keys that begin with `prefix`, in one step, and emits how many there were. The empty
   * prefix matches every key. Locks stay.
   *
   * ```ts no-run
   * store.deletePrefix('sessions/').subscribe(({ deleted }) => console.log(deleted))
   * ```
   *
   * It errors as `delete` does, and with `NOT_READY` until every member's release supports it.
   */
  deletePrefix(prefix: string): Observable<Written & { readonly deleted: number }>
  /**
   * Emits the values under a prefix as a map in key order, and a new map after changes. Each map is
   * a state that the store has had. It errors as `watchAll` does.
   *
   * ```ts no-run
   * store.watchMap('workers/').subscribe((workers) => console.log([...workers.keys()]))
   * ```
   */
  watchMap(prefix?: string): Observable<ReadonlyMap<string, Value>>
}

/** A linearizable key-value store, on the disks of several nodes. */
export interface Store<Value = unknown, Input = Value>
  extends StoreCalls<Value, Input>, StoreView<Value, Input>, AsyncDisposable {
  /**
   * Aborts jobs, releases leases and locks, and ends every subscription with `CLOSED`. It waits for
   * async jobs up to the node's `closeTimeoutMs`. The node stays open.
   */
  close(): Promise<void>
  /**
   * Runs a job at one subscriber of the cluster at a time, and queues again if the lock is lost. The
   * job's `signal` aborts when it has to stop. A promise keeps the lock until it has settled.
   *
   * @param options.ttlMs how long the lock outlives a dead process. Default: 5,000
   */
  singleton<T>(
    name: string,
    project: (lock: JobLock) => ObservableInput<T>,
    options?: { readonly ttlMs?: number | undefined },
  ): Observable<T>
  /**
   * Emits when the store or its node begins to close. A stream with `takeUntil(store.closing)`
   * completes instead of erroring with `CLOSED`.
   */
  readonly closing: Observable<void>
  /**
   * Takes a lock, runs a job once, and releases the lock when the job has ended. Subscribe to the
   * result for the job's values, or await it for the last one.
   *
   * ```ts no-run
   * await store.withLock('migrate', async ({ token, signal }) => migrate(token, signal))
   * ```
   *
   * It errors with the job's error, `LOCK_LOST` or `CLOSED`. Locks are not reentrant.
   *
   * @param options.ttlMs how long the lock outlives a dead process. Default: 5,000
   */
  withLock<T>(
    name: string,
    job: (lock: JobLock) => ObservableInput<T>,
    options?: { readonly ttlMs?: number | undefined },
  ): Observable<T> & PromiseLike<T>
  /**
   * Returns the keys under a prefix, with a schema in place of the store's. The view's keys are
   * relative to the prefix.
   *
   * ```ts no-run
   * const workers = store.view('workers/', { schema: Worker, rejected: console.warn })
   * workers.put('7', { slots: 4 }).subscribe()
   * ```
   *
   * @param options.rejected receives entries that do not match, which then count as absent.
   *   Without it, reading one errors with `VALUE_INVALID`
   * @throws ClusterError `INVALID_ARGUMENT`
   */
  view<S extends AnySchema>(
    prefix: string,
    options: { readonly schema: S; readonly rejected?: Sink<RejectedEntry> | undefined },
  ): StoreView<OutputOf<S>, InputOf<S>>
  /** Without a schema of its own, a view has the store's. */
  view(
    prefix: string,
    options?: { readonly rejected?: Sink<RejectedEntry> | undefined },
  ): StoreView<Value, Input>
}

/** A store with a replica on this node. */
export interface ReplicatedStore<Value = unknown, Input = Value> extends Store<Value, Input> {
  /** The replica below: its `status`, `change`, `transfer` and `peers`. `close` closes it. */
  readonly replica: Pick<
    Replica<unknown, never, unknown>,
    'pid' | 'group' | 'status' | 'peers' | 'events' | 'change' | 'transfer' | 'snapshot'
  >
}
