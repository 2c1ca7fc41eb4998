/** Answers the requests of nodes that have no replica of a store. */
import { Deadlines } from '../../../common/runtime/deadlines.ts'
import { isCount } from '../../../common/base/fields.ts'
import {
  ANSWER_MS,
  CHANGES_MS,
  SLOW_ANSWER_MS,
  PAGE_BYTES_MAX,
  type PackedAnswer,
  type PackedReply,
  type StoreReply,
  type StoreRequest,
  packReply,
} from '../client/shared/store-requests.ts'
import { type ChangeBatch, type StoreQuery, readPage } from '../state/store-query.ts'
import { type MessageLimits, roomOf } from '../../replication/members/message-budget.ts'
import { Observable, type SchedulerLike, endWith, map, of, race, skip, take, timer } from 'rxjs'
import { ClusterError, isClusterError } from '../../../common/model/cluster-error.ts'
import { FULL_BYTES } from '../state/store-command.ts'
import { packRecords } from '../state/store-record.ts'
import type { ChangeSource } from './change-source.ts'
import { Pins } from './pins.ts'
import { ReplyRoom } from './reply-room.ts'
import type { StoreReplica } from './store-machine.ts'
import type { StoreState } from '../state/store-state.ts'
import type { Pid } from '../../../common/model/pid.ts'

/** Overhead of the message that wraps a packed reply. */
const WRAPPER_BYTES = 32
/** Upper bound for the encoded size of a command's result, which has only a few small fields. */
const RESULT_BYTES_MAX = 128
const PACKED_VALUES = 2 ** 18

/** The replication states in which a replica serves nothing. */
const OUTSIDE = new Set(['removed', 'excluded', 'foreign'])

type DataRequest = Extract<StoreRequest, { readonly type: 'propose' | 'read' | 'changes' }>
type Reply = Omit<StoreReply, 'leader'>

/** The server side of one replica. */
export class StoreServer {
  readonly pins = new Pins()
  readonly #replica: StoreReplica
  readonly #source: ChangeSource
  readonly #limits: MessageLimits
  readonly #queueBytes: number
  readonly #scheduler: SchedulerLike
  /** When each client last asked for changes. */
  readonly #polledMs = new Map<Pid, number>()
  readonly #deadlines = new Deadlines()

  constructor(
    replica: StoreReplica,
    source: ChangeSource,
    limits: MessageLimits & { readonly bufBytes: number },
    scheduler: SchedulerLike,
  ) {
    this.#replica = replica
    this.#source = source
    this.#limits = limits
    this.#queueBytes = limits.bufBytes
    this.#scheduler = scheduler
  }

  /**
   * Returns how many nodes watch through this replica, judging by their recent polls for changes.
   * One poll serves all of a node's watches.
   */
  countWatching(): number {
    const sinceMs = this.#scheduler.now() - CHANGES_MS - ANSWER_MS
    for (const [pid, atMs] of this.#polledMs) if (atMs < sinceMs) this.#polledMs.delete(pid)
    return this.#polledMs.size
  }

  /** Emits the reply, or completes without one if the client's timeout passes first. */
  answer(request: StoreRequest, from: Pid): Observable<StoreReply> {
    if (request.type === 'changes') this.#polledMs.set(from, this.#scheduler.now())
    const askedMs = request.client?.[3]
    const usualMs = request.type === 'transfer' ? 5 * ANSWER_MS : ANSWER_MS
    const replyTimeoutMs = isCount(askedMs) ? Math.min(askedMs, SLOW_ANSWER_MS) : usualMs
    // Written without operators for speed. Four of them would add 5% to the leader's time for a
    // single read.
    return new Observable((subscriber) => {
      subscriber.add(
        this.#deadlines.after(this.#scheduler, replyTimeoutMs, () => subscriber.complete()),
      )
      const fail = (error: unknown): void =>
        subscriber.error(isClusterError(error, 'REPLICA_REMOVED') ? this.#refusal() : error)
      try {
        return this.#answer(request).subscribe({
          next: (reply) =>
            subscriber.next({ leader: this.#replica.status.value.leader ?? null, ...reply }),
          error: fail,
          complete: () => subscriber.complete(),
        })
      } catch (error) {
        return fail(error)
      }
    })
  }

  #answer(request: StoreRequest): Observable<Reply> {
    const replica = this.#replica
    if (request.type === 'transfer') {
      return replica.transfer(request.to).pipe(map((transfer) => ({ transfer })))
    }
    if (request.type === 'status') {
      const { role, voters, learners, isRecovering, isExcluded } = replica.status.value
      const { revision, bytes } = replica.state
      return of({ status: { role, voters, learners, isRecovering, isExcluded, revision, bytes } })
    }
    const client = request.client as NonNullable<StoreRequest['client']>
    const [clientBytes, founding = replica.founding, pageBytes] = client
    const bytesMax = Math.min(clientBytes, this.#limits.maxMessageBytes)
    const isServed = founding === replica.founding && this.#canServe(request)
    const content = isServed ? this.#packed(request, bytesMax, pageBytes) : of({})
    return content.pipe(map((one) => this.#pack(one, bytesMax)))
  }

  #canServe(request: DataRequest): boolean {
    const { replicationState, hasState, status } = this.#replica
    if (replicationState.value === 'current') return true
    if (OUTSIDE.has(replicationState.value)) return false
    if (request.type === 'read' && request.mode === 'local') return hasState
    // A leader that is slow to apply entries may still serve, because no member is ahead of it.
    return replicationState.value === 'behind' && status.value.role === 'leader'
  }

  /**
   * Creates the error for a request that this replica cannot serve. The code is `CLOSED`, because
   * clients then try another member.
   */
  #refusal(): ClusterError {
    const { group, replicationState } = this.#replica
    const message = `the replica of "${group}" is not serving requests (${replicationState.value})`
    return new ClusterError('CLOSED', message)
  }

  #pack(content: Omit<PackedReply, 'member'>, bytesMax: number): Reply {
    const { replicationState, founding, version, status, repairs, mayBeStale } = this.#replica
    const { maxMessageBytes: bytes, maxMessageValues: values } = this.#limits
    const member = [
      replicationState.value,
      founding,
      version,
      status.value.voters,
      bytes,
      values,
      repairs.value,
      mayBeStale,
      this.#replica.state.limits.maxBytes === FULL_BYTES,
    ] as const
    const packed = packReply({ member, ...content })
    const needed = packed.length + WRAPPER_BYTES
    if (needed <= bytesMax) return { packed }
    const [key] = (content.read?.[0] ?? content.changes)?.[0][0] ?? []
    const reply = key === undefined ? 'the reply' : `the reply for the key "${key}"`
    const what = `${reply} is ${needed} bytes, but the limit is ${bytesMax}`
    throw new ClusterError('INVALID_ARGUMENT', `${what}: raise maxMessageBytes`)
  }

  #packed(
    request: DataRequest,
    maxMessageBytes: number,
    pageBytes: number,
  ): Observable<Omit<PackedReply, 'member'>> {
    const replica = this.#replica
    const limits = { maxMessageBytes, maxMessageValues: PACKED_VALUES }
    if (request.type === 'propose') {
      const { count, bytes } = request
      return replica.relayed
        .relay({ count, bytes }, limits, RESULT_BYTES_MAX)
        .pipe(map((propose) => ({ propose })))
    }
    const room = new ReplyRoom(Math.min(pageBytes, this.#replyBytes(limits)))
    if (request.type === 'changes') {
      return this.#changes(request, room).pipe(
        map(({ records, next, isPartial = false }) => {
          return { changes: [packRecords(records), next, isPartial] as const }
        }),
      )
    }
    const look = (state: StoreState): Pick<PackedReply, 'read'> => {
      const read: PackedAnswer[] = []
      for (const query of request.queries) {
        const answer = room.isFull ? undefined : this.#packedAnswer(state, query, room)
        if (answer === undefined) break
        read.push(answer)
        room.countAnswer()
      }
      return { read }
    }
    return replica.query(look, { mode: request.mode })
  }

  /** Answers one query. Returns undefined if not even part of the answer fits into the reply. */
  #packedAnswer(state: StoreState, query: StoreQuery, room: ReplyRoom): PackedAnswer | undefined {
    if (query.type === 'get') {
      const records = state.find(query.key)
      return records.every(room.fits) ? [packRecords(records), state.revision, false] : undefined
    }
    const { pin, follow } = query
    const nowMs = this.#scheduler.now()
    const entries = pin === undefined ? state.sorted : this.pins.use(pin, nowMs)
    const { records, revision, rest } = readPage(entries, pin ?? state.revision, query, room.fits)
    const hasRest = rest !== undefined
    if (hasRest && records.length === 0) return undefined
    if (hasRest && pin === undefined && !this.pins.add(state, nowMs)) return null
    if (!hasRest && pin !== undefined) this.pins.release(pin)
    if (follow) this.#source.retain(revision + 1)
    return [packRecords(records), revision, hasRest]
  }

  /**
   * Returns the size limit of a reply. A client has several requests in flight, whose replies share
   * one send queue.
   */
  #replyBytes(limits: MessageLimits): number {
    const { maxMessageBytes } = roomOf(limits, this.#replica.group)
    return Math.min(PAGE_BYTES_MAX, maxMessageBytes, this.#queueBytes / 16)
  }

  /**
   * Emits the next batch of changes. If none arrives in time, emits an empty batch with the next
   * revision to ask for.
   */
  #changes(
    request: Extract<StoreRequest, { readonly type: 'changes' }>,
    room: ReplyRoom,
  ): Observable<ChangeBatch> {
    const { replicationState } = this.#replica
    const { prefixes, first, wait } = request
    const ready: Observable<unknown> = !wait
      ? of(undefined)
      : race(
          this.#source.whenChanged(prefixes, first),
          replicationState.pipe(skip(1), endWith(undefined)),
          timer(CHANGES_MS, this.#scheduler),
        )
    return ready.pipe(
      take(1),
      map(() => this.#source.read(prefixes, first, room.fits)),
    )
  }
}
