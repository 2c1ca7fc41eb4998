/**
 * Sends each request to the members of a group until one answers, and tracks the group's state from
 * the replies.
 */
import { Deadlines } from '../../../../common/runtime/deadlines.ts'
import { STALE_READS } from '../../../replication/state/stale-state.ts'
import {
  ANSWER_MS,
  CHANGES_MS,
  PAGE_BYTES_MAX,
  type PackedReply,
  SLOW_ANSWER_MS,
  type StoreReply,
  type StoreRequest,
  storeRequests,
  unpackReply,
} from '../shared/store-requests.ts'
import {
  ClusterError,
  ERROR_CODES,
  type ErrorCode,
  isClusterError,
} from '../../../../common/model/cluster-error.ts'
import { MemberList, type Target } from './member-list.ts'
import { type MessageLimits, messageLimitsOf } from '../../../replication/members/message-budget.ts'
import {
  Observable,
  type SchedulerLike,
  Subject,
  type Subscriber,
  Subscription,
  defer,
  filter,
  map,
  merge,
  switchMap,
  timer,
} from 'rxjs'
import { type RequestMailbox, request } from '../../../../services/requests/request.ts'
import { HedgeDelay } from './hedge-delay.ts'
import { RetryBudget } from './retry-budget.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import type { Random } from '../../../../common/base/seeded-random.ts'
import { servicesOf } from '../../../../common/ports/node-services.ts'
import { messageOf } from '../../../../common/base/thrown-text.ts'
import { type Warn, warnerOf } from '../shared/store-access.ts'
import { unmarked } from '../../../../common/runtime/awaited-calls.ts'

/** The pause before a retry, such as after all members have been tried without success. */
export const PAUSE_MS = 200
const PAGE_BYTES_MIN = 16 * 1024
/**
 * An attempt's timeout, as a multiple of the delay after which the client also asks another member.
 */
const LATE_FACTOR = 8
const WARN_MS = 5_000
/**
 * How long a close waits for a new client to reach its group: several round trips between
 * continents.
 */
const FIRST_CONTACT_MS = 1_000
/** How long after its last miss `health` reports a store that serves again. */
const RECOVERED_MS = 10_000
/** Error codes that mean that this member cannot answer, but another member may. */
const GONE = new Set<unknown>(['CLOSED', 'STORAGE_FAILED', 'STORAGE_CORRUPT', 'SNAPSHOT_FAILED'])
/** Reasons for a failed send that a retry cannot fix. */
const UNSENDABLE = new Set<unknown>(['too-large', 'too-complex', 'not-encodable'])
const NOT_RESPONDING = 'is not responding (is it running a group with this name?)'
const REPLICATION_STATE_TEXTS: Readonly<Record<string, string>> = {
  starting: 'is starting, or is waiting for the other founding members',
  'cut-off': 'has no leader',
  current: 'has not caught up',
  foreign: 'has a folder from a different group',
}

export interface GroupOptions {
  readonly group: string
  readonly members: readonly Pid[]
  readonly scheduler: SchedulerLike
  readonly random: Random
}

/** A member's reply. */
export interface MemberReply {
  readonly pid: Pid
  readonly plain: StoreReply
  readonly packed: PackedReply
}

/** Callbacks for one attempt at one member. `next` may still be called after `late`. */
interface AttemptHandler {
  next(reply: MemberReply): void
  late?(): void
  error?(error: unknown): void
}

/** The requests of one client. */
export class GroupRequests {
  /** The lowest message limits among this node and the members that have answered. */
  limits: MessageLimits
  version = 1
  /** See `StoreAccess.isFull`. */
  isFull = false
  readonly warn: Warn
  /** Errors with the reason when the client ends. */
  readonly ended = new Subject<never>()
  /** Emits when a member that has served this client reports a new repair of its state. */
  readonly repaired = new Subject<void>()
  /** See `StoreAccess.outOfContact`. */
  readonly outOfContact: Observable<unknown>
  readonly #missed = new Subject<void>()
  readonly #repairs = new Map<Pid, number>()
  readonly #mailbox: RequestMailbox<never>
  readonly #options: GroupOptions
  readonly #onMissed: () => void
  readonly #definition: ReturnType<typeof storeRequests>
  readonly #members: MemberList
  /** Members that have served possibly stale state after a crash. Each causes only one warning. */
  readonly #rewound = new Set<Pid>()
  readonly #subscribers = new Set<Subscriber<MemberReply>>()
  readonly #attempts = new Set<Subscription>()
  readonly #hedgeDelay = new HedgeDelay()
  readonly #retries: RetryBudget
  readonly #deadlines = new Deadlines()
  /** The attempt number and time of the latest write that each member has served. */
  readonly #servedWrites = new Map<Pid, { readonly number: number; readonly atMs: number }>()
  #attemptCount = 0
  #firstAskMs: number | undefined
  #missedMs = Infinity
  #founding: number | undefined
  /**
   * The page size to request. It adapts to the link's speed, so that a page arrives well within the
   * timeout.
   */
  #pageBytes = PAGE_BYTES_MAX / 4
  /**
   * The current outage, which starts at a failed attempt. A served request ends it. Holds the timer
   * of the warning, and the peers that need no further probe.
   */
  #outage:
    | { readonly sinceMs: number; readonly warning: Subscription; readonly probed: Set<Pid> }
    | undefined
  #end: ClusterError | undefined

  /** @param onMissed called when the outcome of a write may have been lost */
  constructor(mailbox: RequestMailbox<never>, options: GroupOptions, onMissed: () => void) {
    this.#mailbox = mailbox
    this.#options = options
    this.warn = warnerOf(mailbox, options.group)
    this.#onMissed = onMissed
    this.#definition = storeRequests(options.group)
    this.#members = new MemberList(mailbox, options.members, options.random)
    this.limits = messageLimitsOf(mailbox)
    const { scheduler } = options
    this.#retries = new RetryBudget(scheduler, PAUSE_MS)
    const isNew = (): boolean => this.#servedWrites.size === 0 && this.#founding === undefined
    const neverServed = defer(() => {
      const waitedMs = scheduler.now() - (this.#firstAskMs ?? scheduler.now())
      return timer(Math.max(0, FIRST_CONTACT_MS - waitedMs), scheduler).pipe(filter(isNew))
    })
    const lost = merge(mailbox.links, this.#missed).pipe(
      filter(() => !this.#members.mayHaveMajority(this.#outage?.sinceMs ?? Infinity)),
    )
    this.outOfContact = merge(lost, neverServed)
    // Clear the `health` problem, because an application may handle `GROUP_REPLACED` by creating a
    // new client.
    this.#endReplacedProblem()
  }

  /** See `StoreAccess.leader`. */
  get leader(): Pid | undefined {
    return this.#members.leader
  }

  /**
   * Asks one member after another until one serves the request. A late reply is accepted too,
   * because on a slow link or disk every reply may be late.
   * @param target a pid selects the member that has pinned a listing's revision. It gets up to two
   *   tries before the request fails with `REVISION_COMPACTED`
   */
  ask(value: StoreRequest, target: Target | Pid): Observable<MemberReply> {
    const { scheduler } = this.#options
    return new Observable((subscriber) => {
      if (this.#end !== undefined) throw this.#end
      const sinceMs = scheduler.now()
      this.#firstAskMs ??= sinceMs
      let misses = 0
      let timeouts = 0
      const onMiss = (): void => {
        if (subscriber.closed) return
        if (typeof target === 'number' && (misses > 0 || !this.#members.isUp(target))) {
          subscriber.error(new ClusterError('REVISION_COMPACTED', `member ${target} is gone`))
          return
        }
        if (value.type === 'propose') this.#onMissed()
        this.#countMiss()
        this.#onOutage(sinceMs)
        const pauseMs = ++misses % this.#members.all.length === 0 ? PAUSE_MS : 0
        const pause = timer(pauseMs, scheduler)
        // Only writes need a retry budget, because all reads and watches share a few requests.
        const isBudgeted = pauseMs > 0 && value.type === 'propose'
        const due: Observable<unknown> = isBudgeted
          ? pause.pipe(switchMap(() => this.#retries.permitFor(value.bytes, sinceMs)))
          : pause
        subscriber.add(due.subscribe(attempt))
        this.#missed.next()
      }
      const attempt = (): void => {
        const pid = typeof target === 'number' ? target : this.#members.choose(target)
        if (pid === undefined) return onMiss()
        let isGivenUp = false
        const giveUp = (reason?: string): void => {
          if (isGivenUp) return
          isGivenUp = true
          if (reason !== undefined) this.#members.onFailure(pid, reason, scheduler.now())
          onMiss()
        }
        this.#send(pid, value, timeouts, {
          next: (reply) => {
            if (isGivenUp && subscriber.closed) return
            if (!this.#accept(value, reply, typeof target === 'number')) return giveUp()
            this.#endOutage()
            subscriber.next(reply)
            subscriber.complete()
            if (value.type === 'propose') this.#retries.onServed()
          },
          late: () => {
            if (this.#members.isUp(pid)) timeouts++
            giveUp(NOT_RESPONDING)
          },
          error: (error) => {
            const final = finalError(error)
            if (final === undefined) giveUp(`could not serve the request (${messageOf(error)})`)
            else if (!isGivenUp) subscriber.error(final)
          },
        })
      }
      this.#subscribers.add(subscriber)
      attempt()
      return () => this.#subscribers.delete(subscriber)
    })
  }

  /** Ends all present and future requests with an error. */
  close(error: ClusterError): void {
    if (this.#end?.code === 'GROUP_REPLACED' && error.code === 'CLOSED') this.#endReplacedProblem()
    if (this.#end !== undefined) return
    this.#end = error
    this.#endOutage()
    for (const attempt of this.#attempts) attempt.unsubscribe()
    this.ended.error(error)
    for (const subscriber of this.#subscribers) subscriber.error(error)
  }

  /**
   * Stops `health` from reporting a replaced group, when the application closes its client or
   * connects again.
   */
  #endReplacedProblem(): void {
    servicesOf(this.#mailbox)?.tallies?.endEpisode('group-replaced', this.#options.group)
  }

  /**
   * Sends one attempt. It continues even if the caller unsubscribes, because cancelling would cause
   * a dead letter.
   */
  #send(pid: Pid, value: StoreRequest, timeouts: number, handler: AttemptHandler): void {
    const waits = value.type === 'changes' && value.wait
    const { waitMs, end } = this.#hedgeDelay.begin(value, timeouts)
    const lateMs = waitMs + (waits ? CHANGES_MS : 0)
    const timeoutMs = Math.min(SLOW_ANSWER_MS, LATE_FACTOR * Math.max(ANSWER_MS, lateMs))
    const { maxMessageBytes } = this.limits
    const client = [maxMessageBytes, this.#founding, this.#pageBytes, Math.ceil(timeoutMs)] as const
    const sent = { client, ...value }
    const { scheduler } = this.#options
    const sentMs = scheduler.now()
    const number = ++this.#attemptCount
    const isWrite = value.type === 'propose'
    const attempt = new Subscription()
    let servedMs: number | undefined
    this.#attempts.add(attempt)
    attempt.add(() => {
      lateTimer.unsubscribe()
      this.#attempts.delete(attempt)
      end(servedMs)
    })
    const onLate = (): void => {
      // Keep waiting while the member still answers earlier writes. It is working through its
      // queue, which a duplicate would only lengthen. Reads prove nothing, because a member that
      // cannot commit still answers them.
      const served = isWrite ? this.#servedWrites.get(pid) : undefined
      const restMs = served && served.number < number ? served.atMs + lateMs - scheduler.now() : 0
      if (restMs >= 1) {
        lateTimer = this.#deadlines.after(scheduler, Math.ceil(restMs), onLate)
        return
      }
      this.#fitPages(Infinity)
      handler.late?.()
    }
    let lateTimer = this.#deadlines.after(scheduler, Math.ceil(lateMs), onLate, sentMs)
    const options = { timeoutMs, scheduler }
    const replies = unmarked(request(this.#mailbox, pid, this.#definition, sent, options))
    attempt.add(
      replies.pipe(map(({ msg }) => replyOf(pid, msg))).subscribe({
        next: (reply) => {
          const tookMs = scheduler.now() - sentMs
          const isFull = (reply.plain.packed?.length ?? 0) >= this.#pageBytes / 8
          if (isFull && !waits) this.#fitPages(tookMs)
          if (value.type in reply.packed) servedMs = tookMs
          if (isWrite && servedMs !== undefined) {
            this.#servedWrites.set(pid, { number, atMs: sentMs + tookMs })
          }
          handler.next(reply)
        },
        error: (error: unknown) => {
          attempt.unsubscribe()
          this.#fitPages(Infinity)
          handler.error?.(error)
        },
        complete: () => attempt.unsubscribe(),
      }),
    )
  }

  #fitPages(tookMs: number): void {
    if (tookMs < ANSWER_MS / 4) this.#pageBytes = Math.min(PAGE_BYTES_MAX, 2 * this.#pageBytes)
    if (tookMs > ANSWER_MS / 2) this.#pageBytes = Math.max(PAGE_BYTES_MIN, this.#pageBytes / 2)
  }

  /**
   * Updates what is known about the group from a reply, and returns whether the reply serves the
   * request.
   */
  #accept(value: StoreRequest, { pid, plain, packed }: MemberReply, isPinned: boolean): boolean {
    const nowMs = this.#options.scheduler.now()
    const [replicationState, founding, version, voters, bytes, values, repairs = 0, isRewound] =
      packed.member
    const isCurrent = replicationState === 'current'
    const isServed = value.type in packed
    // Take the group's identity and version only from a member that has a leader. Another member's
    // data folder may belong to a former group.
    const isInGroup = isServed && (isCurrent || replicationState === 'behind')
    if (isInGroup) this.#founding ??= founding
    if (isCurrent && founding !== undefined && founding !== (this.#founding ?? founding)) {
      servicesOf(this.#mailbox)?.tallies?.add('group-replaced', this.#options.group, Infinity)
      this.close(replacedError(this.#options.group))
      return false
    }
    if (isInGroup) this.version = Math.max(this.version, version)
    if (isInGroup) this.isFull = packed.member[8] === true
    this.limits = {
      maxMessageBytes: Math.min(bytes, this.limits.maxMessageBytes),
      maxMessageValues: Math.min(values, this.limits.maxMessageValues),
    }
    this.#members.onVoters(voters, isCurrent)
    const isRepaired = repairs > (this.#repairs.get(pid) ?? repairs)
    if (isServed || isRepaired) this.#repairs.set(pid, repairs)
    if (isRepaired) this.repaired.next()
    if (isServed && isCurrent) {
      this.#members.onAnswer(pid, plain.leader)
      return true
    }
    this.#members.onFailure(
      pid,
      REPLICATION_STATE_TEXTS[replicationState] ?? `is ${replicationState}`,
      nowMs,
    )
    // Accept a local read from a stale member only if there is no alternative.
    const mayBeStale = value.type === 'read' && value.mode === 'local' && !isPinned
    if (!isServed || (mayBeStale && this.#members.hasAlternative(nowMs))) return false
    if (isRewound === true && !this.#rewound.has(pid)) {
      this.#rewound.add(pid)
      this.warn(`member ${pid} has not found a leader since its crash, so ${STALE_READS}`)
    }
    return true
  }

  #onOutage(sinceMs: number): void {
    const { scheduler } = this.#options
    const waitedMs = scheduler.now() - sinceMs
    const report = (): void => {
      if (this.#subscribers.size === 0) return this.#endOutage()
      const what = `no member has served this client for ${WARN_MS / 1_000} s`
      const waiting = `its calls and watches are still waiting, in ${requestsOf(this.#subscribers.size)}`
      this.warn(`${what}, so ${waiting}: ${this.#members.describe()}`)
    }
    this.#outage ??= {
      sinceMs,
      warning: timer(Math.max(PAUSE_MS, WARN_MS - waitedMs), scheduler).subscribe(report),
      probed: new Set(this.#members.all),
    }
    if (waitedMs >= ANSWER_MS / 2) this.#probe(this.#outage.probed)
  }

  /**
   * Counts an attempt that no member served. After a time without any, the count starts again, or
   * the misses of a stall of this process would extend an old outage.
   */
  #countMiss(): void {
    const { group, scheduler } = this.#options
    const tallies = servicesOf(this.#mailbox)?.tallies
    const isNew = this.#outage === undefined && scheduler.now() - this.#missedMs > RECOVERED_MS
    if (isNew) tallies?.endEpisode('member-missed', group)
    this.#missedMs = scheduler.now()
    tallies?.add('member-missed', group)
  }

  #endOutage(): void {
    this.#outage?.warning.unsubscribe()
    this.#outage = undefined
  }

  /**
   * Looks for the group on the node's other peers, in case it has moved while the client was idle.
   */
  #probe(probed: Set<Pid>): void {
    if (this.#founding === undefined || this.#members.hasAlternative(this.#options.scheduler.now()))
      return
    const learn = ({ packed }: MemberReply): void => {
      const [, founding, , voters] = packed.member
      if (founding === this.#founding) this.#members.onVoters(voters, false)
    }
    for (const pid of this.#mailbox.peers.value.keys()) {
      if (probed.has(pid) || !this.#members.isUp(pid)) continue
      probed.add(pid)
      // Ignore failures, because most peers have no replica.
      this.#send(pid, { type: 'read', mode: 'local', queries: [] }, 0, { next: learn })
    }
  }
}

function requestsOf(count: number): string {
  return count === 1 ? '1 request' : `${count} requests`
}

function replyOf(pid: Pid, plain: StoreReply): MemberReply {
  try {
    return { pid, plain, packed: unpackReply(plain.packed as Uint8Array) }
  } catch (cause) {
    const message = `the reply from member ${pid} is invalid: ${messageOf(cause)}`
    throw new ClusterError('REPLY_INVALID', message, { cause })
  }
}

function replacedError(group: string): ClusterError {
  const what = `the group ${JSON.stringify(group)} has been recreated`
  const advice = "this client's revisions, leases and tokens no longer apply: connect again"
  return new ClusterError('GROUP_REPLACED', `${what}, so ${advice}`)
}

/**
 * Returns the error with which to fail a request, or undefined if another member may still answer.
 */
function finalError(error: unknown): unknown {
  if (isClusterError(error, 'REMOTE_ERROR')) {
    const { code, message } = error.cause as { readonly code: unknown; readonly message: string }
    if (GONE.has(code)) return undefined
    const isKnown = (ERROR_CODES as readonly unknown[]).includes(code)
    return isKnown ? new ClusterError(code as ErrorCode, message) : error
  }
  if (isClusterError(error, 'NOT_DELIVERED')) {
    const { reason } = (error.cause ?? {}) as { readonly reason?: unknown }
    return UNSENDABLE.has(reason) ? error : undefined
  }
  // This `CLOSED` comes from the local node. Do not fail yet: the store closes right after
  // `takeUntil(node.closed)` has fired.
  const isLost = isClusterError(error, 'PEER_DOWN', 'REQUEST_TIMEOUT', 'DELIVERY_UNKNOWN', 'CLOSED')
  return isLost ? undefined : error
}
