/** The calls of a store, as commands and queries of its group. */
import {
  Observable,
  type ObservableInput,
  type OperatorFunction,
  type SchedulerLike,
  concat,
  filter,
  from,
  map,
  of,
  retry,
  switchMap,
  take,
  takeWhile,
  throwError,
} from 'rxjs'
import {
  A_FUNCTION,
  A_STRING,
  checkArgument,
  checkOptions,
  countFrom,
  integerFrom,
  invalidArgument,
  numberFrom,
  oneOf,
} from '../../model/check-arguments.ts'
import type {
  Condition,
  HeldLock,
  Lease,
  StoreCalls,
  StoreReadOptions,
  StoreUpdate,
  Transaction,
  TransactionResult,
  TransactionWrite,
  Written,
} from './store.ts'
import type { ChangeBatch } from '../state/store-query.ts'
import { INTERNAL, lockKey } from '../state/store-state.ts'
import type {
  Revision,
  StoreChange,
  StoreCommand,
  StoreCondition,
  StoreEntry,
  StoreWrite,
  TransactResult,
} from '../state/store-command.ts'
import { ClusterError, isClusterError } from '../../model/cluster-error.ts'
import type { Decode } from '../../operators/internal/decode-with.ts'
import type { StoreAccess } from './store-access.ts'
import { holdLease } from './hold-lease.ts'
import { messagePack } from '../../codec/message-pack.ts'

const KEY_BYTES_MAX = 1_024
const SINGLETON_MS = 5_000
const WRITES_MAX = 100

const READ_OPTIONS = { read: oneOf('linearizable', 'lease', 'local') }
const LIST_OPTIONS = { ...READ_OPTIONS, limit: countFrom({ min: 1 }), first: A_STRING }
const WATCH_OPTIONS = { from: integerFrom({ min: 1 }) }
const TTL_OPTIONS = { ttlMs: numberFrom({ min: 1 }) }

/** What a store is made of, besides its group. */
export interface ClientSetup {
  readonly access: StoreAccess
  readonly scheduler: SchedulerLike
  readonly maxValueBytes: number
  /** Decodes the values. */
  readonly decode: Decode<unknown> | undefined
}

/** A store through any access. */
export class StoreClient<Value, Input> implements StoreCalls<Value, Input> {
  readonly #setup: ClientSetup
  readonly #codec = messagePack()

  constructor(setup: ClientSetup) {
    this.#setup = setup
  }

  put(
    key: string,
    value: Input,
    { lease }: { readonly lease?: Lease | undefined } = {},
  ): Observable<Written> {
    return this.#write('put', { then: [{ put: key, value, lease }] })
  }

  delete(key: string): Observable<Written> {
    return this.#write('delete', { then: [{ delete: key }] })
  }

  cas(
    key: string,
    { ifRevision }: { readonly ifRevision: Revision },
    value: Input,
  ): Observable<TransactionResult> {
    return this.#write('cas', { if: [{ key, ifRevision }], then: [{ put: key, value }] })
  }

  transact(transaction: Transaction<Input>): Observable<TransactionResult> {
    return this.#write('transact', transaction)
  }

  get(key: string, options: StoreReadOptions = {}): Observable<StoreEntry<Value> | undefined> {
    checkKey('get', key)
    checkOptions('get', options, { optional: READ_OPTIONS })
    const { read = 'linearizable' } = options
    return this.#setup.access
      .read({ type: 'get', key }, read)
      .pipe(map(({ entries: [entry] }) => (entry === undefined ? undefined : this.#decode(entry))))
  }

  list(
    prefix: string,
    options: Parameters<StoreCalls['list']>[1] = {},
  ): Observable<readonly StoreEntry<Value>[]> {
    checkPrefix('list', prefix)
    checkOptions('list', options, { optional: LIST_OPTIONS })
    const { limit = Infinity, first = '', read = 'linearizable' } = options
    return this.#setup.access
      .read({ type: 'list', prefix, first, limit }, read)
      .pipe(map(({ entries }) => entries.map((entry) => this.#decode(entry))))
  }

  watch(
    prefix: string,
    options: Parameters<StoreCalls['watch']>[1] = {},
  ): Observable<StoreChange<Value>> {
    checkPrefix('watch', prefix)
    checkOptions('watch', options, { optional: WATCH_OPTIONS })
    const { access } = this.#setup
    const { from: first } = options
    // Without entries, the answer still has the revision.
    const nothing = { type: 'list', prefix, first: '', limit: 0 } as const
    return access.read(nothing, 'linearizable').pipe(
      switchMap(({ revision }) => {
        if (first === undefined || first <= revision + 1) {
          return access.changes(prefix, first ?? revision + 1)
        }
        const issue = `from: revision ${first} has not happened, the latest one is ${revision}`
        return throwError(() => invalidArgument('watch', [issue]))
      }),
      eachChange((change) => this.#decodeChange(change)),
    )
  }

  watchAll(prefix: string): Observable<StoreUpdate<Value>> {
    checkPrefix('watchAll', prefix)
    const { access } = this.#setup
    const all = { type: 'list', prefix, first: '', limit: Infinity } as const
    return access.read(all, 'linearizable').pipe(
      switchMap(({ entries, revision }) => {
        const state = entries.map((entry) => this.#decode(entry))
        const updates = access.changes(prefix, revision + 1).pipe(
          filter(({ changes }) => changes.length > 0),
          map(({ changes, next }): StoreUpdate<Value> => {
            const decoded = changes.map((change) => this.#decodeChange(change))
            return { type: 'changes', changes: decoded, revision: next - 1 }
          }),
        )
        return concat(of<StoreUpdate<Value>>({ type: 'state', entries: state, revision }), updates)
      }),
      retryAfter('REVISION_COMPACTED'),
    )
  }

  lease(ttlMs: number): Observable<Lease> {
    checkArgument('lease', 'ttlMs', ttlMs, TTL_OPTIONS.ttlMs)
    return this.#hold({ type: 'grant', ttlMs }, 'LEASE_LOST').pipe(map((lease) => ({ lease })))
  }

  lock(name: string, options: { readonly ttlMs: number }): Observable<HeldLock> {
    checkKey('lock', name)
    checkOptions('lock', options, { required: TTL_OPTIONS })
    return this.#hold({ type: 'lock', name, ttlMs: options.ttlMs }, 'LOCK_LOST').pipe(
      switchMap((lease) => this.#awaitLock(name, lease)),
    )
  }

  singleton<T>(
    name: string,
    project: (lock: HeldLock) => ObservableInput<T>,
    options: { readonly ttlMs?: number | undefined } = {},
  ): Observable<T> {
    checkArgument('singleton', 'project', project, A_FUNCTION)
    checkOptions('singleton', options, { optional: TTL_OPTIONS })
    const { ttlMs = SINGLETON_MS } = options
    const end = Symbol('end')
    return this.lock(name, { ttlMs }).pipe(
      // A lock never completes; what it protects does.
      switchMap((lock) => concat(from(project(lock)), of(end))),
      takeWhile((value): value is T => value !== end),
      retryAfter('LOCK_LOST'),
    )
  }

  #write(call: string, transaction: Transaction<Input>): Observable<TransactionResult> {
    const { if: conditions = [], then, else: otherwise = [] } = transaction
    if (then.length + otherwise.length + conditions.length > WRITES_MAX) {
      throw invalidArgument(call, [`expected up to ${WRITES_MAX} conditions and writes`])
    }
    const command: StoreCommand = {
      type: 'transact',
      if: conditions.map((condition) => conditionOf(call, condition)),
      then: then.map((write) => this.#writeOf(call, write)),
      else: otherwise.map((write) => this.#writeOf(call, write)),
    }
    return this.#setup.access.propose(command).pipe(
      map(({ result }) => {
        const { outcome, revision } = result as TransactResult
        if (outcome === 'full') {
          const advice = 'delete keys, or raise maxStoreBytes at every replica'
          throw new ClusterError('STORE_FULL', `the store is full: ${advice}`)
        }
        if (outcome === 'no-lease') throw lostError('LEASE_LOST')
        return { isDone: outcome === 'then', revision }
      }),
    )
  }

  #writeOf(call: string, write: TransactionWrite<Input>): StoreWrite {
    if ('delete' in write) {
      checkKey(call, write.delete)
      return { type: 'delete', key: write.delete }
    }
    const { put: key, value, lease } = write
    checkKey(call, key)
    const bytes = this.#sizeOf(call, value)
    const put = { type: 'put', key, value, bytes } as const
    return lease === undefined ? put : { ...put, lease: lease.lease }
  }

  /** @throws ClusterError for a value that does not match, cannot be encoded, or is too large */
  #sizeOf(call: string, value: Input): number {
    const { maxValueBytes, decode } = this.#setup
    const decoded = decode?.(value)
    if (decoded !== undefined && 'issues' in decoded) {
      throw invalidArgument(call, decoded.issues.map(ofValue))
    }
    let bytes: number
    try {
      const { start, end } = this.#codec.encode(value, 0)
      bytes = end - start
    } catch (error) {
      throw invalidArgument(call, [ofValue(error instanceof Error ? error.message : `${error}`)])
    }
    if (bytes <= maxValueBytes) return bytes
    throw invalidArgument(call, [`value: expected up to ${maxValueBytes} bytes, got ${bytes}`])
  }

  #decode(entry: StoreEntry): StoreEntry<Value> {
    const decoded = this.#setup.decode?.(entry.value)
    if (decoded === undefined) return entry as StoreEntry<Value>
    if ('value' in decoded) return { ...entry, value: decoded.value as Value }
    const { key, revision } = entry
    const issues = decoded.issues.map(ofValue)
    const what = `${key}, revision ${revision}`
    throw new ClusterError('VALUE_INVALID', `${what} does not match the schema: ${issues[0]}`, {
      issues,
    })
  }

  #decodeChange(change: StoreChange): StoreChange<Value> {
    return change.type === 'put' ? { ...this.#decode(change), type: 'put' } : change
  }

  #hold(
    begin: Extract<StoreCommand, { readonly ttlMs: number }>,
    code: 'LEASE_LOST' | 'LOCK_LOST',
  ): Observable<number> {
    const { access, scheduler } = this.#setup
    const propose = (command: StoreCommand) => access.propose(command)
    return holdLease({ propose, scheduler, begin, lostError: () => lostError(code) })
  }

  /** Emits once the lease has the lock. */
  #awaitLock(name: string, lease: number): Observable<HeldLock> {
    const { access } = this.#setup
    const key = lockKey(name)
    return access.read({ type: 'get', key }, 'local').pipe(
      switchMap(({ entries, revision }) => {
        const isOwn = (one: StoreEntry): boolean => one.key === key && one.value === lease
        const later = access.changes(key, revision + 1).pipe(
          eachChange((change) => change),
          filter((change) => change.type === 'put'),
        )
        return concat(from(entries), later).pipe(filter(isOwn), take(1))
      }),
      retryAfter('REVISION_COMPACTED'),
      map(({ revision: token }) => ({ lease, token })),
    )
  }
}

/**
 * Emits the changes of each batch. `mergeMap` would take twice as long, and there are many
 * watchers.
 */
function eachChange<T>(project: (change: StoreChange) => T): OperatorFunction<ChangeBatch, T> {
  return (batches) =>
    new Observable((subscriber) =>
      batches.subscribe({
        next: ({ changes }) => {
          try {
            for (const change of changes) subscriber.next(project(change))
          } catch (error) {
            subscriber.error(error)
          }
        },
        error: (error) => subscriber.error(error),
        complete: () => subscriber.complete(),
      }),
    )
}

function conditionOf(call: string, { key, ifRevision }: Condition): StoreCondition {
  checkKey(call, key)
  checkArgument(call, 'ifRevision', ifRevision, integerFrom({ min: 0 }))
  return { key, revision: ifRevision }
}

/** The encoder and the schemas call the value a message. */
function ofValue(issue: string): string {
  return issue.replace(/^msg/, 'value')
}

function checkKey(call: string, key: unknown): void {
  checkPrefix(call, key)
  const bytes = new TextEncoder().encode(key as string).length
  if (bytes >= 1 && bytes <= KEY_BYTES_MAX) return
  throw invalidArgument(call, [`key: expected 1 to ${KEY_BYTES_MAX} bytes, got ${bytes}`])
}

/** @throws ClusterError for a text that the store uses itself */
function checkPrefix(call: string, key: unknown): void {
  checkArgument(call, 'key', key, A_STRING)
  if ((key as string).startsWith(INTERNAL)) {
    throw invalidArgument(call, ['key: expected a first character other than \\0'])
  }
}

function lostError(code: 'LEASE_LOST' | 'LOCK_LOST'): ClusterError {
  const what = code === 'LOCK_LOST' ? 'lock' : 'lease'
  const reason = 'it was not renewed in time, or has ended'
  return new ClusterError(code, `the ${what} is lost: ${reason}. Subscribe again for another one`)
}

function retryAfter<T>(code: 'REVISION_COMPACTED' | 'LOCK_LOST') {
  const delay = (error: unknown): Observable<unknown> =>
    isClusterError(error, code) ? of(0) : throwError(() => error)
  return retry<T>({ delay })
}
