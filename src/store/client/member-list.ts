/** Sends requests to the members of a group until one of them answers. */
import type { StoreReply, StoreRequest } from './store-requests.ts'
import {
  type Observable,
  type SchedulerLike,
  catchError,
  defer,
  map,
  retry,
  tap,
  throwError,
  timer,
} from 'rxjs'
import { ClusterError, type ErrorCode, isClusterError } from '../../model/cluster-error.ts'
import { ERROR_CODES } from '../../model/cluster-error.ts'
import { type RequestMailbox, request } from '../../operators/request.ts'
import type { Pid } from '../../model/pid.ts'
import type { Random } from '../../base/seeded-random.ts'
import { storeRequests } from './store-requests.ts'

/** After a round of all members without an answer. */
const PAUSE_MS = 200
/** Codes of a member that cannot answer, where another one may. */
const GONE = new Set<unknown>(['CLOSED', 'STORAGE_FAILED', 'STORAGE_CORRUPT', 'SNAPSHOT_FAILED'])

/** What requests are sent with. */
export interface AskOptions {
  readonly group: string
  readonly members: readonly Pid[]
  readonly scheduler: SchedulerLike
  readonly random: Random
  /** Called when another member is asked, because one does not answer. */
  readonly onMissed: () => void
}

/** The members of a group, as one of its clients knows them. */
export class MemberList {
  readonly #mailbox: RequestMailbox<never>
  readonly #options: AskOptions
  readonly #definition: ReturnType<typeof storeRequests>
  /** The member that is asked what any of them can answer. */
  #home: Pid
  #leader: Pid | undefined

  constructor(mailbox: RequestMailbox<never>, options: AskOptions) {
    const { members, group, random } = options
    this.#mailbox = mailbox
    this.#options = options
    this.#definition = storeRequests(group)
    this.#home = members[Math.floor(random() * members.length)] as Pid
  }

  /**
   * Asks a member, and after `timeoutMs`, or when it is gone, the next one.
   *
   * @param isForLeader whether the leader answers sooner than the others
   */
  ask(value: StoreRequest, timeoutMs: number, isForLeader: boolean): Observable<StoreReply> {
    const { members, scheduler } = this.#options
    const attempt = defer(() => {
      const pid = this.#choose(isForLeader)
      return request(this.#mailbox, pid, this.#definition, value, { timeoutMs, scheduler }).pipe(
        map(({ msg }) => msg),
        tap(({ leader }) => void (this.#leader = leader ?? undefined)),
        catchError((error: unknown) => {
          const final = finalError(error)
          if (final !== undefined) return throwError(() => final)
          this.#leave(pid)
          throw error
        }),
      )
    })
    const delay = (error: unknown, count: number): Observable<unknown> => {
      if (finalError(error) !== undefined) return throwError(() => error)
      return timer(count % members.length === 0 ? PAUSE_MS : 0, scheduler)
    }
    return attempt.pipe(retry({ delay }))
  }

  #choose(isForLeader: boolean): Pid {
    if (isForLeader && this.#leader !== undefined && this.#isUp(this.#leader)) return this.#leader
    if (!this.#isUp(this.#home)) this.#home = this.#next(this.#home)
    return this.#home
  }

  #leave(pid: Pid): void {
    if (this.#leader === pid) this.#leader = undefined
    if (this.#home === pid) this.#home = this.#next(pid)
    this.#options.onMissed()
  }

  /** Returns the next member that is up, or the next one. */
  #next(pid: Pid): Pid {
    const { members } = this.#options
    const at = members.indexOf(pid) + 1
    const others = [...members.slice(at), ...members.slice(0, at)]
    return others.find((other) => this.#isUp(other)) ?? (others[0] as Pid)
  }

  #isUp(pid: Pid): boolean {
    return this.#mailbox.links.value.get(pid)?.state === 'up'
  }
}

/** Returns the error of a request that no other member would answer either. */
function finalError(error: unknown): ClusterError | undefined {
  if (isClusterError(error, 'REMOTE_ERROR')) {
    const { code, message } = error.cause as { readonly code: unknown; readonly message: string }
    if (GONE.has(code)) return undefined
    const isKnown = (ERROR_CODES as readonly unknown[]).includes(code)
    return isKnown ? new ClusterError(code as ErrorCode, message) : error
  }
  const isLost = isClusterError(
    error,
    ...(['PEER_DOWN', 'REQUEST_TIMEOUT', 'NOT_DELIVERED', 'DELIVERY_UNKNOWN'] as const),
  )
  return isLost ? undefined : (error as ClusterError)
}
