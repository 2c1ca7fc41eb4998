/** Reads and writes a store through the replica of this process. */
import {
  type ChangeBatch,
  type ListQuery,
  type StoreQuery,
  readPage,
} from '../state/store-query.ts'
import {
  EMPTY,
  type Observable,
  type SchedulerLike,
  concat,
  defer,
  filter,
  ignoreElements,
  map,
  merge,
  of,
  onErrorResumeNext,
  skip,
  take,
  takeUntil,
  throwError,
  timer,
} from 'rxjs'
import {
  type Page,
  type ReadMode,
  type StoreAccess,
  type Warn,
  closedError,
} from '../client/shared/store-access.ts'
import {
  FULL_BYTES,
  type Revision,
  type StoreCommand,
  type StoreResult,
  keysOf,
} from '../state/store-command.ts'
import type { ChangeSource } from './change-source.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { ReplyRoom } from './reply-room.ts'
import type { SortedEntries } from '../state/entry-list.ts'
import type { StoreRecord } from '../state/store-record.ts'
import type { StoreReplica } from './store-machine.ts'
import type { StoreState } from '../state/store-state.ts'

/**
 * Page size of a listing, which yields to the event loop between pages. Decoding one page takes
 * tens of milliseconds.
 */
const PAGE_BYTES = 4 * 1024 * 1024
/**
 * Timeout of the leadership transfer on close. It is short, because the other members may be
 * closing too.
 */
const HAND_OVER_MS = 500

/** The `StoreAccess` of a process that has a replica. */
export class LocalAccess implements StoreAccess {
  readonly group: string
  readonly warn: Warn
  readonly ended: Observable<never>
  readonly repaired: Observable<unknown>
  readonly outOfContact: Observable<unknown>
  readonly #replica: StoreReplica
  readonly #source: ChangeSource
  readonly #scheduler: SchedulerLike
  /**
   * Errors when the replica has closed, failed or been removed, so that no more changes will come.
   */
  readonly #stopped: Observable<never>

  constructor(replica: StoreReplica, source: ChangeSource, scheduler: SchedulerLike, warn: Warn) {
    this.group = replica.group
    this.warn = warn
    this.#replica = replica
    this.#source = source
    this.#scheduler = scheduler
    this.ended = concat(replica.status.pipe(ignoreElements()), throwError(closedError))
    this.outOfContact = replica.outOfContact
    this.repaired = replica.repairs.pipe(skip(1))
    const removed = replica.replicationState.pipe(
      filter((replicationState) => replicationState === 'removed'),
      map(() => {
        const removed = `this replica was removed from "${replica.group}"`
        const what = `${removed}, and no longer receives changes`
        throw new ClusterError('REPLICA_REMOVED', `${what}: use connectStore`)
      }),
    )
    this.#stopped = merge(this.ended, removed)
  }

  get commandBytesMax(): number {
    return this.#replica.commandBytesMax
  }

  get version(): number {
    return this.#replica.version
  }

  get isFull(): boolean {
    return this.#replica.state.limits.maxBytes === FULL_BYTES
  }

  get leader(): Pid | undefined {
    return this.#replica.status.value.leader
  }

  get hasContact(): boolean {
    return this.#replica.replicationState.value !== 'starting'
  }

  propose(command: StoreCommand): Observable<{ readonly result: StoreResult }> {
    return this.#replica.submit(command, keysOf(command))
  }

  upkeep(command: StoreCommand): Observable<{ readonly result: StoreResult }> {
    return this.#replica.upkeep(command, keysOf(command))
  }

  read(query: StoreQuery, mode: ReadMode): Observable<Page> {
    const look = (state: StoreState): Page => {
      const { revision, sorted } = state
      if (query.type === 'list') {
        const { mayBeStale, founding } = this.#replica
        return { ...this.#page(sorted, revision, query), mayBeStale, founding }
      }
      return { records: state.find(query.key), revision }
    }
    return this.#replica.query(look, { mode })
  }

  changes(prefixes: readonly string[], first: Revision, wait: boolean): Observable<ChangeBatch> {
    const ready = wait ? this.#source.whenChanged(prefixes, first) : of(undefined)
    return merge(ready, this.#stopped).pipe(
      take(1),
      map(() => this.#source.read(prefixes, first, () => true)),
    )
  }

  untilAnswered(): Observable<never> {
    return this.#replica.untilAnswered()
  }

  stopJobs(): Observable<never> {
    return this.#replica.jobs.close()
  }

  handOver(): Observable<unknown> {
    const transfer = defer(() => {
      const { role, voters } = this.#replica.status.value
      // After the transfer, wait for a read. The new leader must apply this node's `leaving`
      // renewals while it still has a link to this node.
      const applied = this.#replica.query(() => undefined)
      return role === 'leader' && voters.length > 1
        ? concat(this.#replica.transfer(), applied)
        : EMPTY
    })
    // Ignore a failed transfer, because the other members then elect a leader.
    return onErrorResumeNext(transfer).pipe(takeUntil(timer(HAND_OVER_MS, this.#scheduler)))
  }

  close(): Observable<unknown> {
    return this.#replica.closing(false)
  }

  #page(entries: SortedEntries<StoreRecord>, revision: Revision, query: ListQuery): Page {
    if (query.follow) this.#source.retain(revision + 1)
    const page = readPage(entries, revision, query, new ReplyRoom(PAGE_BYTES).fits)
    if (page.rest === undefined) return page
    const pinned = entries.pin()
    const next = { ...query, first: page.rest, limit: query.limit - page.records.length }
    const more = timer(0, this.#scheduler).pipe(map(() => this.#page(pinned, revision, next)))
    return { ...page, more }
  }
}
