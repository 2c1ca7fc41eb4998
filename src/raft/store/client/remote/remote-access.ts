/** Reads and writes a store through the replicas of other processes. */
import { type Answered, QueryBatches } from './query-batches.ts'
import type { ChangeBatch, ListQuery, StoreQuery } from '../../state/store-query.ts'
import {
  EMPTY,
  type Observable,
  type SchedulerLike,
  defer,
  expand,
  first,
  identity,
  map,
  repeat,
  throwError,
  timer,
  toArray,
} from 'rxjs'
import { type GroupOptions, GroupRequests, type MemberReply, PAUSE_MS } from './group-requests.ts'
import { type Page, type ReadMode, type StoreAccess, closedError } from '../shared/store-access.ts'
import type { PackedAnswer, PackedReply } from '../shared/store-requests.ts'
import {
  type Revision,
  type StoreCommand,
  type StoreResult,
  keysOf,
} from '../../state/store-command.ts'
import { unpackRecords } from '../../state/store-record.ts'
import type { BlockOutcome } from '../../../replication/commands/relayed-commands.ts'
import { ClusterError } from '../../../../common/model/cluster-error.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import { RemoteProposer } from '../../../replication/commands/remote-proposer.ts'
import type { RequestMailbox } from '../../../../services/requests/request.ts'
import type { Target } from './member-list.ts'
import { coverOf } from '../shared/prefix-cover.ts'

/** How much a `changes` request counts towards `maxMessageValues`, excluding its prefixes. */
const CHANGES_VALUES = 24

/** The `StoreAccess` of a process without a replica. */
export class RemoteAccess implements StoreAccess {
  readonly warn: StoreAccess['warn']
  readonly ended: Observable<never>
  readonly group: string
  readonly repaired: Observable<unknown>
  readonly outOfContact: Observable<unknown>
  hasContact = false
  readonly #scheduler: SchedulerLike
  readonly #requests: GroupRequests
  readonly #proposer: RemoteProposer<StoreCommand, StoreResult>
  readonly #batches = new Map<Target | Pid, Partial<Record<ReadMode, QueryBatches>>>()
  #hasEnded = false

  constructor(
    mailbox: RequestMailbox<never>,
    options: GroupOptions & { readonly maxPending?: number | undefined },
  ) {
    this.#scheduler = options.scheduler
    this.#requests = new GroupRequests(mailbox, options, () => this.#proposer.onMissed())
    const outcomeOf = ({ packed }: MemberReply): BlockOutcome => {
      this.hasContact = true
      return packed.propose as BlockOutcome
    }
    this.#proposer = new RemoteProposer({
      ...options,
      limits: () => this.#requests.limits,
      ask: (proposal) =>
        this.#requests.ask({ type: 'propose', ...proposal }, 'leader').pipe(map(outcomeOf)),
    })
    this.group = options.group
    this.outOfContact = this.#requests.outOfContact
    this.repaired = this.#requests.repaired
    this.warn = this.#requests.warn
    this.ended = this.#requests.ended
    this.ended.subscribe({
      error: (error: ClusterError) => {
        this.#hasEnded = true
        // For other errors, let each write fail through its own request, which preserves the error
        // code.
        if (error.code === 'CLOSED') this.#proposer.close(error)
      },
    })
  }

  get commandBytesMax(): number {
    return this.#proposer.commandBytesMax
  }

  get isFull(): boolean {
    return this.#requests.isFull
  }

  get leader(): Pid | undefined {
    return this.#requests.leader
  }

  get version(): number {
    return this.#requests.version
  }

  propose(command: StoreCommand): Observable<{ readonly result: StoreResult }> {
    return this.#proposer.submit(command, keysOf(command))
  }

  upkeep(command: StoreCommand): Observable<{ readonly result: StoreResult }> {
    return this.#proposer.upkeep(command, keysOf(command))
  }

  read(query: StoreQuery, mode: ReadMode): Observable<Page> {
    const texts = query.type === 'get' ? [query.key] : [query.prefix, query.first]
    const cut = texts.find((text) => !text.isWellFormed())
    if (cut !== undefined) return throwError(() => cutKeyError(cut))
    const target = mode === 'local' || (query.type === 'list' && query.follow) ? 'home' : 'leader'
    if (query.type === 'get') return this.#ask(query, mode, target, pageOfGet)
    return this.#list(query, mode, target)
  }

  changes(all: readonly string[], from: Revision, wait: boolean): Observable<ChangeBatch> {
    const { maxMessageBytes, maxMessageValues } = this.#requests.limits
    const bytesEach = 3 * (1 + Math.max(...all.map(({ length }) => length)))
    const countMax = Math.min(maxMessageBytes / 4 / bytesEach, maxMessageValues - CHANGES_VALUES)
    const prefixes = coverOf(all, countMax)
    const [prefix = ''] = coverOf(prefixes, 1)
    const ask = (first: Revision, wait: boolean): Observable<ChangeBatch> =>
      this.#requests
        .ask({ type: 'changes', prefix, prefixes, first, last: 0, wait }, 'home')
        .pipe(map((reply) => batchOf(reply, first)))
    let isInside = false
    return ask(from, wait).pipe(
      expand(({ isPartial, next }) => {
        isInside = isPartial ?? isInside
        return isInside ? ask(next, false) : EMPTY
      }),
      toArray(),
      map((parts) => ({
        records: parts.flatMap(({ records }) => records),
        next: (parts.at(-1) as ChangeBatch).next,
      })),
    )
  }

  untilAnswered(): Observable<never> {
    return this.#proposer.untilAnswered()
  }

  stopJobs(): Observable<never> {
    return EMPTY
  }

  handOver(): Observable<never> {
    return EMPTY
  }

  close(): Observable<never> {
    return defer(() => {
      this.#requests.close(closedError())
      return EMPTY
    })
  }

  #list(query: ListQuery, mode: ReadMode, target: Target | Pid): Observable<Page> {
    return this.#ask(query, mode, target, identity).pipe(
      // Ask again while the answer is `null`, which means that the member cannot pin another
      // revision yet.
      repeat({ delay: () => timer(PAUSE_MS, this.#scheduler) }),
      first(([{ packed }, at]) => packed.read?.[at] !== null),
      map((answered) => {
        const [{ pid, packed }] = answered
        const { 1: founding, 7: mayBeStale } = packed.member
        const page = { ...pageOf(answered), mayBeStale, founding }
        const { records, revision, rest } = page
        if (rest === undefined) return page
        const next = { ...query, first: rest, limit: query.limit - records.length, pin: revision }
        return { ...page, more: this.#list(next, 'local', pid) }
      }),
    )
  }

  #ask<T>(
    query: StoreQuery,
    mode: ReadMode,
    target: Target | Pid,
    project: (answered: Answered) => T,
  ): Observable<T> {
    if (this.#hasEnded) return this.ended
    let batches = this.#batches.get(target)
    if (batches === undefined) this.#batches.set(target, (batches = {}))
    return (batches[mode] ??= new QueryBatches(this.#requests, mode, target)).ask(query, project)
  }
}

/**
 * Creates the error for a key with a lone surrogate. Encoding would replace it, so the member would
 * read a different key.
 */
function cutKeyError(key: string): ClusterError {
  const detail = `the key or prefix ${JSON.stringify(key)} has a lone surrogate`
  const cause = { reason: 'not-encodable', outcome: 'not-delivered', detail }
  const message = `the read was not sent, because ${detail}: cut text between whole characters`
  return new ClusterError('NOT_DELIVERED', message, { cause })
}

/**
 * Unpacks the answer to a `get` without copying the value, because callers keep it only while calls
 * are pending.
 */
function pageOfGet([{ packed }, at]: Answered): Page {
  const [found, revision] = answerIn(packed, at)
  return { records: unpackRecords(found, identity), revision, rest: undefined }
}

function answerIn({ read = [] }: PackedReply, at: number): NonNullable<PackedAnswer> {
  return read[at] as NonNullable<PackedAnswer>
}

function pageOf([{ packed }, at]: Answered): Page {
  const [found, revision, isPinned] = answerIn(packed, at)
  const records = unpackRecords(found)
  return { records, revision, rest: isPinned ? `${records.at(-1)?.key}\0` : undefined }
}

/**
 * Unpacks a batch of changes. `isPartial` is undefined if the member has not reached revision
 * `first`, and so cannot know.
 */
function batchOf({ packed }: MemberReply, first: Revision): ChangeBatch {
  const [found, next, isPartial] = packed.changes as NonNullable<PackedReply['changes']>
  return { records: unpackRecords(found), next, isPartial: next > first ? isPartial : undefined }
}
