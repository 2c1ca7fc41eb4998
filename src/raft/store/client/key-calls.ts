/** The calls on keys, of a whole store or a view, as commands and queries of its group. */
import {
  A_BOOLEAN,
  A_FUNCTION,
  A_STRING,
  checkArgument,
  checkOptions,
  countFrom,
  integerFrom,
  invalidArgument,
  oneOf,
} from '../../../common/model/check-arguments.ts'
import {
  EMPTY,
  Observable,
  type Subscriber,
  catchError,
  defer,
  expand,
  filter,
  identity,
  map,
  noop,
  of,
  reduce,
  repeat,
  startWith,
  switchMap,
  take,
  takeUntil,
  tap,
  throwError,
} from 'rxjs'
import type {
  RejectedEntry,
  StoreReadOptions,
  StoreUpdate,
  StoreView,
  Transaction,
  TransactionResult,
  Written,
} from './store.ts'
import {
  type Page,
  type ReadMode,
  type StoreAccess,
  repairedError,
  retryAfter,
} from './store-access.ts'
import type {
  Revision,
  StoreChange,
  StoreCommand,
  StoreEntry,
  TransactResult,
} from '../state/store-command.ts'
import { type Sink, emitTo } from '../../../common/handlers/sink.ts'
import { type StoreRecord, entryOf } from '../state/store-record.ts'
import { awaitable } from '../../../common/runtime/awaitable.ts'
import {
  type TimedWrite,
  type WriteSetup,
  checkWriteOptions,
  fullKey,
  fullPrefix,
  ofValue,
  updateTtlOf,
  writeCommand,
} from './write-command.ts'
import { type Sliced, inSlices, joinSlices, slicing } from './change-slices.ts'
import type { ChangeFeed } from './change-feed.ts'
import type { ClientSetup } from './client-options.ts'
import { ClusterError, isClusterError } from '../../../common/model/cluster-error.ts'
import type { LateGuard } from '../../../common/runtime/late-subscriptions.ts'
import type { KeyTurns } from './key-turns.ts'
import type { ChangeBatch, ListQuery } from '../state/store-query.ts'
import type { WriteGate } from './write-gate.ts'
import { decodeValue } from '../state/stored-value.ts'
import { isObject, isPromiseLike } from '../../../common/base/fields.ts'
import type { TraceStoreCall } from '../../../common/runtime/store-calls.ts'
import { type MeterOf, countedWatch } from '../../replication/admin/store-meters.ts'
import { deleteInParts } from './delete-in-parts.ts'
import { liveMap } from './live-map.ts'
import { lostError } from './hold-lease.ts'
import {
  inSubscriberContext,
  mapInSubscriberContext,
} from '../../../common/runtime/subscriber-context.ts'
import { marked } from '../../../common/runtime/awaited-calls.ts'
import { describeLoss, differencesOf } from './schema-losses.ts'
import { remember } from '../../../common/base/remember.ts'
import type { WriteGuards } from './pending-writes.ts'
import type { ExpiringWrites } from './expiring-writes.ts'

const READ_OPTIONS = { read: oneOf('linearizable', 'lease', 'local') }
const LIST_OPTIONS = { ...READ_OPTIONS, limit: countFrom({ min: 1 }), first: A_STRING }
/** How many prefixes to remember as warned. Applications can generate any number of them. */
const LOSSY_VIEWS_MAX = 256
/** Far longer than the few rounds that an update loses to writers who take turns. */
const CONFLICTS_MS = 5_000
const WATCH_OPTIONS = { from: integerFrom({ min: 1 }) }

/** What a store shares with its views, and what is a view's own. */
export interface KeySetup extends ClientSetup, WriteSetup, WriteGuards {
  readonly access: StoreAccess
  readonly feed: ChangeFeed
  readonly gate: WriteGate
  readonly turns: KeyTurns
  readonly expiring: ExpiringWrites
  /** The prefixes of the views whose schema has caused a warning of `update`. */
  readonly lossyViews: Map<string, true>
  /** Whether an `update` of the handle has warned of its conflicts. */
  readonly conflicts: { hasWarned: boolean }
  readonly guard: LateGuard
  readonly meterOf: MeterOf
  readonly traced: TraceStoreCall
  /** Counts a stored value that does not match the schema. */
  readonly onInvalid: () => void
  readonly rejected?: Sink<RejectedEntry> | undefined
}

type PutOptions = NonNullable<Parameters<StoreView['put']>[2]>
type Listing = Extract<StoreUpdate, { readonly type: 'state' }>

/** See `StoreView`. */
export class KeyCalls implements StoreView {
  readonly #setup: KeySetup

  constructor(setup: KeySetup) {
    this.#setup = setup
  }

  put(key: string, value: unknown, options: PutOptions = {}): Observable<Written> {
    checkWriteOptions(this.#setup, 'put', 'options', options, ['lease', 'ttlMs'])
    const { lease, ttlMs } = options
    return marked('store.put', this.#write('put', { then: [{ put: key, value, lease, ttlMs }] }))
  }

  /** @param options there are none, but a JavaScript caller may expect a condition to work */
  delete(key: string, options?: unknown): Observable<Written> {
    if (isObject(options)) checkWriteOptions(this.#setup, 'delete', 'options', options, [])
    return marked('store.delete', this.#write('delete', { then: [{ delete: key }] }))
  }

  deletePrefix(prefix: string, options?: unknown): ReturnType<StoreView['deletePrefix']> {
    const command = {
      type: 'delete-prefix',
      prefix: fullPrefix('deletePrefix', this.#setup.prefix, prefix),
    } as const
    // As a callback of `map`, it gets an index.
    if (isObject(options) && 'atomic' in options) {
      checkOptions('deletePrefix', options, { optional: { atomic: A_BOOLEAN } })
      if (options['atomic'] === false) {
        const deleted = this.#deleteInParts(command.prefix)
        return marked('store.deletePrefix', this.#setup.traced('deletePrefix', deleted))
      }
    } else if (isObject(options))
      checkWriteOptions(this.#setup, 'deletePrefix', 'options', options, ['atomic'])
    const unsupported = (): never => {
      const advice = 'upgrade all members, and make sure that they are all running at the same time'
      throw new ClusterError(
        'NOT_READY',
        'nothing was deleted, because deletePrefix needs version 3 of the store, and the group ' +
          `is still on an earlier version: ${advice}`,
      )
    }
    return inSubscriberContext(this.#propose(command)).pipe(
      // A member of an earlier release throws at a command that it does not know.
      catchError((error: unknown) =>
        isClusterError(error, 'COMMAND_FAILED') ? unsupported() : throwError(() => error),
      ),
      map(({ result }) => {
        const { revision, deleted = 0 } = (result as TransactResult | null) ?? unsupported()
        return { revision, deleted }
      }),
      this.#setup.writeGuard,
      (source) => mapInSubscriberContext(source, identity, this.#setup.meterOf('deletePrefix')),
      (source) => marked('store.deletePrefix', this.#setup.traced('deletePrefix', source)),
    )
  }

  #deleteInParts(fullName: string): ReturnType<StoreView['deletePrefix']> {
    const { access, guard, writeGuard, prefix } = this.#setup
    const remove = (keys: readonly string[]): Observable<Written> =>
      this.#writeStep(
        'transact',
        { then: keys.map((key) => ({ delete: key.slice(prefix.length) })) },
        guard,
      )
    return inSubscriberContext(writeGuard(deleteInParts(access, fullName, remove)))
  }

  /** A JavaScript caller's `lease` or `ttlMs` is honoured in either object. */
  cas(
    key: string,
    condition: { readonly ifRevision: Revision } & PutOptions,
    value: unknown,
    options: PutOptions = {},
  ): Observable<TransactionResult> {
    checkWriteOptions(this.#setup, 'cas', 'condition', condition, ['ifRevision', 'lease', 'ttlMs'])
    checkWriteOptions(this.#setup, 'cas', 'options', options, ['lease', 'ttlMs'])
    const { ifRevision, lease = options.lease, ttlMs = options.ttlMs } = condition
    const then = [{ put: key, value, lease, ttlMs }]
    return marked('store.cas', this.#write('cas', { if: [{ key, ifRevision }], then }))
  }

  transact(transaction: Transaction, options?: unknown): Observable<TransactionResult> {
    if (isObject(options)) checkWriteOptions(this.#setup, 'transact', 'options', options, [])
    return marked('store.transact', this.#write('transact', transaction))
  }

  update(
    key: string,
    change: (value: unknown) => unknown,
    options?: unknown,
  ): ReturnType<StoreView['update']> {
    const { access, prefix, turns } = this.#setup
    const full = fullKey('update', prefix, key)
    checkArgument('update', 'change', change, A_FUNCTION)
    const ttlMs = updateTtlOf(this.#setup, options)
    /** A later subscription joins this write, unless its condition has failed. */
    let written: Observable<TransactionResult & { readonly value: unknown }> | undefined
    const write = ({ revision = 0, lease }: Partial<StoreRecord>, value: unknown) => {
      if (value === undefined)
        throw invalidArgument('update', ['change: the function returned no value'])
      const then = [
        { put: key, value, ...(lease === undefined ? { ttlMs } : { lease: { lease } }) },
      ]
      const result = this.#writeStep(
        'update',
        { if: [{ key, ifRevision: revision }], then },
        this.#setup.guard,
      )
      return (written = result.pipe(map((outcome) => ({ ...outcome, value }))))
    }
    const attempt = inSubscriberContext(
      access.read({ type: 'get', key: full }, 'linearizable'),
    ).pipe(
      switchMap(({ records: [record] }) => {
        // Without the sink: an invalid value must not be overwritten as if it were absent.
        const present = this.#entry(record, undefined)?.value
        const checkLoss = this.#watchSchema(record, present)
        const value = defer(() => {
          const changed = change(present)
          return isPromiseLike(changed) ? changed : of(changed)
        })
        return value.pipe(
          this.#setup.changeGuard,
          tap(checkLoss),
          switchMap((next) => write(record ?? {}, next)),
        )
      }),
    )
    let firstConflictMs: number | undefined
    const loop = defer(() => written ?? attempt).pipe(
      filter(({ isDone }) => {
        if (isDone) return true
        written = undefined
        this.#onConflict(full, (firstConflictMs ??= this.#setup.scheduler.now()))
        return false
      }),
      repeat(),
      take(1),
      map(({ value, revision }) => ({ value, revision })),
    )
    return awaitable(
      'store.update',
      this.#setup.traced(
        'update',
        this.#setup.updateGuard(inSubscriberContext(turns.take(full, loop))),
      ),
    )
  }

  #onConflict(key: string, firstConflictMs: number): void {
    const { access, conflicts, scheduler } = this.#setup
    if (conflicts.hasWarned || scheduler.now() - firstConflictMs < CONFLICTS_MS) return
    conflicts.hasWarned = true
    access.warn(
      `an update of "${key}" has met conflicts for ${CONFLICTS_MS / 1_000} s, because other ` +
        'writers keep changing that key first: send its requests to one node with oneOf({ key }) ' +
        'and call update there, or use one key per node',
    )
  }

  /** @returns warns if the new value of an `update` lacks what the schema has taken from the old one */
  #watchSchema(record: StoreRecord | undefined, decoded: unknown): (written: unknown) => void {
    const { access, decode, prefix, lossyViews } = this.#setup
    if (record?.value === undefined || decode === undefined || lossyViews.has(prefix)) return noop
    const differences = differencesOf(decodeValue(record.value), decoded)
    return (written) => {
      const loss = describeLoss(differences, written)
      if (loss === undefined || lossyViews.has(prefix)) return
      remember(lossyViews, prefix, true, LOSSY_VIEWS_MAX)
      access.warn(`update is writing "${record.key}" back after its schema has ${loss}`)
    }
  }

  get(key: string, options?: StoreReadOptions): Observable<StoreEntry | undefined> {
    const { access, guard, meterOf, prefix, traced } = this.#setup
    const query = { type: 'get', key: fullKey('get', prefix, key) } as const
    if (options !== undefined) checkOptions('get', options, { optional: READ_OPTIONS })
    const page = access.read(query, options?.read ?? 'linearizable')
    return marked(
      'store.get',
      traced('get', mapInSubscriberContext(page, this.#firstEntry, meterOf('get'), guard)),
    )
  }

  readonly #firstEntry = ({ records }: Page): StoreEntry | undefined =>
    this.#entry(records[0], this.#setup.rejected)

  list(
    prefix: string,
    options: Parameters<StoreView['list']>[1] = {},
  ): Observable<readonly StoreEntry[]> {
    const all = this.#query('list', prefix)
    checkOptions('list', options, { optional: LIST_OPTIONS })
    const { limit = Infinity, first = '', read = 'linearizable' } = options
    // Rejected entries do not count towards the limit: a short list means that there are no more.
    const isFiltered = this.#setup.rejected !== undefined
    const query = {
      ...all,
      first: this.#setup.prefix + first,
      limit: isFiltered ? Infinity : limit,
    }
    const listing = this.#list(query, read, limit)
    const meter = this.#setup.meterOf('list')
    return marked(
      'store.list',
      this.#setup.traced(
        'list',
        mapInSubscriberContext(listing, ({ entries }) => entries, meter),
      ),
    )
  }

  watch(prefix: string, options: Parameters<StoreView['watch']>[1] = {}): Observable<StoreChange> {
    // Without entries, the answer still has the revision.
    const query = { ...this.#query('watch', prefix), limit: 0, follow: true }
    checkOptions('watch', options, { optional: WATCH_OPTIONS })
    const { access, feed, gate, scheduler } = this.#setup
    const { from } = options
    const start = access.read(query, 'linearizable')
    // There are many watchers, and each operator would be a further step for every change.
    const changes = new Observable<StoreChange>((subscriber) => {
      const batches = slicing(subscriber, scheduler, (slice) => this.#emit(slice, subscriber))
      return (from === undefined ? gate.before(start) : start).subscribe({
        next: ({ revision }) => {
          const first = from ?? revision + 1
          if (first <= revision + 1) {
            return subscriber.add(
              countedWatch(feed.watch(query.prefix, first), this.#setup.meterOf('watch')).subscribe(
                batches,
              ),
            )
          }
          const issue = `from: revision ${first} does not exist yet; the latest revision is ${revision}`
          subscriber.error(invalidArgument('watch', [issue]))
        },
        error: batches.error,
      })
    })
    return inSubscriberContext(this.#setup.guard(changes))
  }

  watchAll(prefix: string): Observable<StoreUpdate> {
    return inSubscriberContext(joinSlices(this.#follow(this.#query('watchAll', prefix))))
  }

  watchMap(prefix: string = ''): Observable<ReadonlyMap<string, unknown>> {
    return inSubscriberContext(liveMap(this.#follow(this.#query('watchMap', prefix))))
  }

  #query(call: string, prefix: string): ListQuery {
    const full = fullPrefix(call, this.#setup.prefix, prefix)
    return { type: 'list', prefix: full, first: '', limit: Infinity }
  }

  #follow(query: ListQuery): Observable<Sliced<StoreUpdate>> {
    const { feed, scheduler } = this.#setup
    const repaired = this.#setup.access.repaired.pipe(switchMap(() => throwError(repairedError)))
    return this.#list({ ...query, follow: true }, 'linearizable').pipe(
      takeUntil(repaired),
      switchMap((state) =>
        inSlices(feed.watch(query.prefix, state.revision + 1), scheduler).pipe(
          map(({ records, next, continues }): Sliced<StoreUpdate> => {
            const changes = records.map((record) => this.#change(record))
            const update = { type: 'changes', changes, revision: next - 1 } as const
            return continues ? { ...update, continues } : update
          }),
          startWith(state),
        ),
      ),
      retryAfter('REVISION_COMPACTED'),
    )
  }

  /** Decodes page by page, so that a long listing does not block the event loop. */
  #list(query: ListQuery, mode: ReadMode, limit: number = Infinity): Observable<Listing> {
    const { access, rejected } = this.#setup
    const firstPage = access.read(query, mode)
    return defer(() => {
      const entries: StoreEntry[] = []
      return firstPage.pipe(
        expand(({ records, more = EMPTY }) => {
          for (const record of records) {
            const entry = this.#entry(record, rejected)
            if (entry !== undefined && entries.push(entry) >= limit) return EMPTY
          }
          return more
        }),
        reduce((_, { revision }) => revision, 0),
        map((revision): Listing => ({ type: 'state', entries, revision })),
      )
    }).pipe(retryAfter('REVISION_COMPACTED'), this.#setup.guard)
  }

  #write(call: string, transaction: Transaction): Observable<TransactionResult> {
    return this.#setup.traced(call, this.#writeStep(call, transaction, this.#setup.writeGuard))
  }

  /** Returns a write without a span, because it may be one step of a call. */
  #writeStep(
    call: string,
    transaction: Transaction,
    guard: LateGuard,
  ): Observable<TransactionResult> {
    const { access, maxPending, meterOf } = this.#setup
    const command = writeCommand(call, transaction, this.#setup, access.version)
    const written =
      command.then.some(expires) || command.else.some(expires)
        ? this.#setup.expiring.propose(call, command, maxPending)
        : this.#propose(command)
    return mapInSubscriberContext(written, outcomeOf, meterOf(call), guard)
  }

  /** Proposes a write that does not expire, in its turn. */
  #propose(command: StoreCommand): ReturnType<StoreAccess['propose']> {
    const { access, expiring, gate, maxPending } = this.#setup
    return gate.pass(access.propose(command), maxPending, () => expiring.onWrite(command))
  }

  /** Returns undefined for no record, a deletion, and a value that goes to `rejected`. */
  #entry(record: StoreRecord | undefined, rejected: KeySetup['rejected']): StoreEntry | undefined {
    if (record?.value === undefined) return undefined
    const { prefix, decode } = this.#setup
    const key = record.key.slice(prefix.length)
    const value = decodeValue(record.value)
    const decoded = decode?.(value) ?? { value }
    if ('value' in decoded) return entryOf(record, decoded.value, key)
    const issues = decoded.issues.map(ofValue)
    this.#setup.onInvalid()
    if (rejected === undefined) {
      const stored = `the value of "${record.key}" at revision ${record.revision}`
      const what = `${stored} does not match the schema`
      throw new ClusterError('VALUE_INVALID', `${what}: ${issues[0]}`, { issues })
    }
    emitTo(rejected, { entry: entryOf(record, value, key), issues })
    return undefined
  }

  #change(record: StoreRecord): StoreChange {
    const { prefix, rejected } = this.#setup
    const entry = this.#entry(record, rejected)
    if (entry !== undefined) return { type: 'put', ...entry }
    return { type: 'delete', key: record.key.slice(prefix.length), revision: record.revision }
  }

  #emit({ records, continues }: Sliced<ChangeBatch>, subscriber: Subscriber<StoreChange>): void {
    try {
      for (let at = 0; at < records.length && !subscriber.closed; at++) {
        const record = records[at] as StoreRecord
        subscriber.next(this.#markedChange(record, records[at + 1] ?? (continues && record)))
      }
    } catch (error) {
      subscriber.error(error)
    }
  }

  #markedChange(record: StoreRecord, following: StoreRecord | undefined): StoreChange {
    const change = this.#change(record)
    const hasMore = record.begin > 0 && following?.begin === record.begin
    return hasMore ? Object.assign(change, { hasMore }) : change
  }
}

function expires({ ttlMs }: TimedWrite): boolean {
  return ttlMs !== undefined
}

function outcomeOf({ result }: { readonly result: unknown }): TransactionResult {
  const { outcome, revision } = result as TransactResult
  if (outcome === 'full') {
    const advice = 'delete keys, or raise maxStoreBytes on every replica'
    throw new ClusterError('STORE_FULL', `the store is full: ${advice}`)
  }
  if (outcome === 'no-lease') throw lostError('lease')
  return { isDone: outcome === 'then', revision }
}
