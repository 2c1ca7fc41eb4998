/** The leases, locks and jobs of one store handle, and their release when it closes. */
import { type Grant, LeaseHolder } from './hold-lease.ts'
import type { HeldLock, JobLock, Lease } from '../store.ts'
import type { LeaseId, StoreCommand } from '../../state/store-command.ts'
import {
  EMPTY,
  Observable,
  type ObservableInput,
  type Observer,
  ReplaySubject,
  type SchedulerLike,
  Subject,
  Subscription,
  concat,
  defer,
  finalize,
  ignoreElements,
  merge,
  startWith,
  takeUntil,
  takeWhile,
  tap,
  timer,
} from 'rxjs'
import { type StoreAccess, closedError } from '../shared/store-access.ts'
import { proposeForHolder } from '../shared/propose-grant.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import { LeaseTimers } from './lease-timers.ts'
import { LockWaiters } from './lock-waiters.ts'
import { WriteGate } from '../watches/write-gate.ts'
import type { JobState } from '../../../../common/ports/facilities/job-subscribers.ts'
import type { Tallies } from '../../../../common/ports/facilities/tallies.ts'
import { ClusterError, isClusterError } from '../../../../common/model/cluster-error.ts'
import { messageOf } from '../../../../common/base/thrown-text.ts'
import {
  currentContext,
  inSubscriberContext,
} from '../../../../common/runtime/subscriber-context.ts'
import { latestCallOrder } from '../../../../common/handlers/handler-context.ts'
import { STOP_ADVICE, runJob } from '../../../../common/handlers/run-job.ts'
import type { RunningWork } from '../../../../common/ports/facilities/running-work.ts'
import { servicesBehind, servicesOf } from '../../../../common/ports/node-services.ts'
import { ErrorReports } from '../../../../common/ports/facilities/error-reports.ts'
import { type StoreCallMessage, beginStoreCall } from '../../../../common/runtime/store-calls.ts'
import { lockLimit } from './lock-limit.ts'

/** How long a close waits for the group to confirm releases: enough for one election. */
const RELEASE_MS = 2_500
/**
 * The fraction of `closeTimeoutMs` reserved for releases: 500 ms by default, or several round
 * trips.
 */
const RELEASE_SHARE = 0.1
/**
 * The fraction of `closeTimeoutMs` after which an aborted `withLock` with no running job fails
 * early, if older work still blocks the close. That work is assumed to await the `withLock`. The
 * time counts from the abort.
 */
const AWAITED_SHARE = 0.1
/**
 * After this fraction of `closeTimeoutMs`, an aborted `withLock` with no running job fails early
 * even if the work that blocks the close is newer. Such work may await an older promise.
 */
const LAST_CALL_SHARE = 0.8
/**
 * Replaces `AWAITED_SHARE` after `LAST_CALL_SHARE`, so that a job that awaits several locks in a
 * row can still finish.
 */
const LAST_AWAITED_SHARE = 0.01
const IF_ABANDONED =
  `so its lock is left to expire: ${STOP_ADVICE}, even while its calls wait for a group ` +
  'without a leader'

/**
 * The call that owns a lease. With `lock`, the subscriber runs its own work, which only an error
 * can stop.
 */
type Kind = 'lease' | 'lock' | 'withLock' | 'singleton'

/** One lease, and the work that depends on it. */
interface OwnedLease {
  readonly kind: Kind
  readonly holder: LeaseHolder
  /** The wait for a lock, and the job. */
  readonly work: Subscription
  readonly fail: (error: unknown) => void
  /** Completes once the lease is released, or left to expire. */
  readonly released: Subject<never>
  /**
   * The sequence number of the latest handler, job or `update` callback at the time of
   * subscription. Only a call with at most this number can be the subscriber.
   */
  readonly callOrder: number
  /** Whether the lease has its place in a lock's queue. `hasLock` is set once it holds the lock. */
  hasLease: boolean
  hasLock: boolean
  /** Whether the job has been passed to `runJob` and has not yet settled. */
  isRunning: boolean
  /**
   * Set once the close has interrupted the call, as by aborting its job or its wait for the lock.
   */
  interruption?: { readonly error: ClusterError; isOverdue: boolean }
  /** Ends the tracing span of the wait, if there is one. */
  readonly endWait: StoreCallMessage['end']
  /** Removes a singleton from the node's list of monitored jobs. */
  unlist?: (() => void) | undefined
}

interface OwnedLeaseHooks {
  readonly onBegun?: ((owned: OwnedLease) => void) | undefined
  readonly onStopped?: () => void
}

/** The hooks that report the progress of a wait for a lock to the `waitMs` timeout. */
interface LimitedWait extends Pick<OwnedLeaseHooks, 'onBegun'> {
  readonly queued: Subject<LeaseId>
  readonly waited: Subject<void>
}

/** The parts of a store handle that `OwnedLeases` uses. */
export interface OwnedLeasesSetup {
  readonly access: StoreAccess
  readonly gate: WriteGate
  readonly mailbox: { readonly pid?: Pid }
  readonly work: RunningWork
}

/**
 * All leases, locks and jobs of one store handle. A close refuses new calls in stages:
 *
 * 1. `singleton`, as soon as the close begins;
 * 2. `withLock`, from the `late-jobs` stage on, or after half of the timeout;
 * 3. `lease` and `lock`, once the releases have begun.
 */
export class OwnedLeases {
  readonly #access: StoreAccess
  readonly #mailbox: OwnedLeasesSetup['mailbox']
  readonly #gate: WriteGate
  readonly #work: RunningWork
  readonly #scheduler: SchedulerLike
  readonly #timers: LeaseTimers
  readonly #waiters: LockWaiters
  readonly #tallies: Tallies | undefined
  readonly #reports: ErrorReports
  readonly #subscribed = new Set<OwnedLease>()
  readonly #unreleased = new Set<OwnedLease>()
  /**
   * Delays the `waitMs` check until earlier releases are confirmed. A job's caller may continue
   * before its release is confirmed, and would otherwise find its own lock busy.
   */
  readonly #releases = new WriteGate()
  /** Emits when `#unreleased` shrinks. */
  readonly #progress = new Subject<void>()
  /** The timers of a close. */
  readonly #deadlines = new Subscription()
  #phase: 'open' | 'stopping' | 'jobs-ended' | 'released' = 'open'
  /** Whether the store's own `close` was called. Subscribers then get their error earlier. */
  #closesByItself = false
  /** Whether any lease was unreleased when the close began, or when the releases began. */
  #hadLeases = false
  /** Whether the close has passed `LAST_CALL_SHARE`. */
  #isLastCall = false
  #error: unknown

  constructor({ access, gate, mailbox, work }: OwnedLeasesSetup) {
    this.#mailbox = mailbox
    this.#tallies = servicesOf(mailbox)?.tallies
    this.#access = access
    this.#reports = new ErrorReports(access)
    this.#gate = gate
    this.#work = work
    this.#scheduler = work.limit.scheduler
    this.#timers = new LeaseTimers(this.#scheduler)
    this.#waiters = new LockWaiters(access)
    work.stopping.subscribe(() => this.#onStopping())
  }

  get isClosing(): boolean {
    return this.#phase !== 'open'
  }

  lease(ttlMs: number): Observable<Lease> {
    return this.#hold('lease', { type: 'grant', ttlMs }, (lease, owned, observer) => {
      owned.endWait?.()
      observer.next({ lease })
    })
  }

  lock(name: string, ttlMs: number, waitMs = Infinity): Observable<HeldLock> {
    return this.#lock('lock', { type: 'lock', name, ttlMs }, waitMs, (lock, owned, observer) => {
      observer.next(lock)
      if (!owned.work.closed) return
      this.#reports.warnOnce(
        'released at once',
        `the lock ${JSON.stringify(name)} was released as soon as it was granted, as happens with ` +
          'firstValueFrom or take(1), so it protects nothing that follows: use withLock',
      )
    })
  }

  /** Runs a job under a lock. The result ends when the job does. */
  job<T>(
    name: string,
    ttlMs: number,
    start: (lock: JobLock) => ObservableInput<T>,
    isSingleton = false,
    waitMs = Infinity,
  ): Observable<T> {
    const kind = isSingleton ? 'singleton' : 'withLock'
    return this.#lock(kind, { type: 'lock', name, ttlMs }, waitMs, (lock, owned, observer) => {
      // Count `withLock` jobs under one label, because their lock names are often generated from
      // data.
      const countEnd = this.#tallies?.startJob(isSingleton ? name : 'withLock')
      owned.isRunning = true
      const job = {
        mailbox: this.#mailbox,
        work: this.#work,
        key: JSON.stringify([this.#access.group, name]),
        what: `the job ${JSON.stringify(name)}`,
        isLate: this.isClosing,
        hasResult: !isSingleton,
        ifAbandoned: IF_ABANDONED,
        warn: this.#access.warn,
        // The signal is not enumerable, so that the lock can be sent or stored.
        start: (signal: AbortSignal) =>
          start(Object.defineProperty(lock, 'signal', { value: signal }) as JobLock),
        onEnded: (hasFailed: boolean) => {
          countEnd?.(hasFailed)
          owned.isRunning = false
          this.#stop(owned)
          this.#failIfDue(owned)
        },
        onAbandoned: () => {
          owned.unlist?.()
          owned.holder.abandon()
          this.#unreleased.delete(owned)
          owned.released.complete()
        },
      }
      runJob(job, owned.work, isSingleton ? observer : this.#endAfterRelease(owned, observer))
    })
  }

  /** Ends all present and future subscriptions with an error. */
  fail(error: unknown): void {
    this.#error ??= error
    this.#deadlines.unsubscribe()
    const services = servicesOf(this.#mailbox)
    for (const { kind, fail } of [...this.#subscribed]) {
      // If the node has closed, delay a `withLock` error until `close` has resolved. Otherwise an
      // `await` of the `withLock` could end the process first.
      if (kind === 'withLock' && services !== undefined) services.afterReleases(() => fail(error))
      else fail(error)
    }
  }

  /**
   * Called by the store's own `close`, but not by its node's. Aborts all jobs, even those that a
   * draining handler may have started.
   */
  closeByItself(): void {
    if (this.#closesByItself) return
    this.#closesByItself = true
    this.#interruptJobs(() => true)
    if (this.#phase === 'released') this.fail(closedError())
  }

  /**
   * Starts the close. A `withLock` that is newer than a draining handler may belong to that
   * handler, so it runs until the handlers have ended. A `withLock` that begins during the close
   * runs until the earlier jobs have ended too. Both are aborted after half of the timeout at the
   * latest, which leaves them time to stop cleanly.
   */
  #onStopping(): void {
    this.#phase = 'stopping'
    this.#hadLeases = this.#unreleased.size > 0
    const work = this.#work
    const oldestCall = servicesOf(this.#mailbox)?.oldestCallToDrain() ?? Infinity
    const earlier = new Set(this.#subscribed)
    this.#interruptJobs(({ kind, callOrder }) => kind === 'singleton' || callOrder < oldestCall)
    const endJobs = (): void => {
      if (this.#phase === 'stopping') this.#phase = 'jobs-ended'
      this.#interruptJobs(() => true)
    }
    this.#after(0.5, endJobs)
    this.#after(LAST_CALL_SHARE, () => {
      this.#isLastCall = true
      for (const owned of [...this.#subscribed]) this.#failIfDue(owned)
    })
    // Start the releases in time, so that work that outlasts the close does not leave other leases
    // unreleased.
    this.#after(1 - RELEASE_SHARE, () => this.#beginReleases())
    work.add({ stage: 'jobs', finish: doing(() => this.#interruptJobs((one) => earlier.has(one))) })
    work.add({ stage: 'late-jobs', finish: doing(endJobs) })
    const releases = `the store "${this.#access.group}" to confirm the release of its leases`
    work.add({
      stage: 'releases',
      finish: defer(() => this.#release()),
      awaited: () => (this.#phase === 'released' ? [releases] : []),
    })
  }

  /** Runs `work` after a fraction of `closeTimeoutMs`, unless the releases have begun by then. */
  #after(share: number, work: () => void): void {
    const ms = Math.floor(this.#work.limit.timeoutMs * share)
    this.#deadlines.add(timer(ms, this.#scheduler).subscribe(work))
  }

  #interruptJobs(isChosen: (owned: OwnedLease) => boolean): void {
    for (const owned of [...this.#subscribed]) {
      const isJob = owned.kind === 'withLock' || owned.kind === 'singleton'
      if (isJob && isChosen(owned)) this.#interrupt(owned, abortedError)
    }
  }

  #interrupt(owned: OwnedLease, errorOf: () => ClusterError): void {
    if (owned.interruption === undefined) {
      const interruption = (owned.interruption = {
        error: errorOf(),
        isOverdue: false as boolean,
      })
      this.#after(this.#isLastCall ? LAST_AWAITED_SHARE : AWAITED_SHARE, () => {
        interruption.isOverdue = true
        this.#failIfDue(owned)
      })
    }
    this.#stop(owned)
    this.#failIfDue(owned)
  }

  /**
   * Delivers the error of an interrupted call, if it is due. While the node closes, errors normally
   * wait until it has closed: a subscriber with `takeUntil(node.closed)` expects none earlier, and
   * an unhandled error would end the process mid-close. A `withLock` fails earlier if work that may
   * be awaiting it blocks the close.
   */
  #failIfDue(owned: OwnedLease): void {
    const { kind, interruption, isRunning, callOrder } = owned
    if (interruption === undefined || (kind === 'withLock' && isRunning)) return
    const mayBeAwaited =
      kind === 'withLock' &&
      interruption.isOverdue &&
      (this.#work.parent ?? this.#work).waitsForCallUpTo(
        this.#isLastCall ? latestCallOrder() : callOrder,
      )
    if (mayBeAwaited || this.#closesByItself) owned.fail(interruption.error)
  }

  /**
   * Releases the remaining leases. While the node closes, subscribers have not been notified yet,
   * so the members release a lock from `lock()` only after the node has closed.
   */
  #beginReleases(): void {
    if (this.#phase === 'released') return
    this.#phase = 'released'
    this.#deadlines.unsubscribe()
    this.#hadLeases ||= this.#unreleased.size > 0
    if (this.#closesByItself) this.fail(closedError())
    for (const owned of [...this.#unreleased]) {
      if (owned.kind === 'lock' && owned.hasLock) owned.holder.releaseWithNode(this.#mailbox.pid)
      else this.#stop(owned)
    }
  }

  #release(): Observable<unknown> {
    const { hasContact, warn } = this.#access
    this.#beginReleases()
    if (!this.#hadLeases || !hasContact) return EMPTY
    const released = this.#progress.pipe(
      startWith(undefined),
      takeWhile(() => this.#unreleased.size > 0),
      ignoreElements(),
    )
    return concat(released, this.#access.handOver()).pipe(
      takeUntil(merge(timer(RELEASE_MS, this.#scheduler), this.#access.outOfContact)),
      finalize(() => {
        const { size } = this.#unreleased
        if (size === 0) return
        warn(
          `closed before the group confirmed that all leases were released (${size} left to expire)`,
        )
      }),
    )
  }

  /**
   * Delays the end of a `withLock` until its release is confirmed, so that the next attempt on any
   * node finds the lock free. Waits no longer than the lease's latest round-trip time.
   */
  #endAfterRelease<T>(owned: OwnedLease, observer: Observer<T>): Observer<T> {
    const afterRelease = (end: () => void): void => {
      this.#subscribed.delete(owned)
      this.#stop(owned)
      const roundTrip = timer(Math.ceil(owned.holder.roundTripMs), this.#scheduler)
      const released = owned.released.pipe(takeUntil(roundTrip))
      inSubscriberContext(released).subscribe({ complete: end })
    }
    return {
      next: (value) => observer.next(value),
      error: (error: unknown) => afterRelease(() => observer.error(error)),
      complete: () => afterRelease(() => observer.complete()),
    }
  }

  #lock<T>(
    kind: Kind,
    begin: Extract<Grant, { readonly type: 'lock' }>,
    waitMs: number,
    use: (lock: HeldLock, owned: OwnedLease, observer: Observer<T>) => void,
  ): Observable<T> {
    const { name } = begin
    const wait = ({ queued, waited, onBegun }: Partial<LimitedWait> = {}): Observable<T> =>
      this.#hold(
        kind,
        begin,
        (lease, owned, observer) => {
          owned.hasLease = true
          const next = (token: number): void => {
            if (!owned.holder.checkHeld()) return
            owned.hasLock = true
            owned.endWait?.()
            waited?.next()
            use({ lease, token }, owned, observer)
          }
          const tokens = inSubscriberContext(this.#waiters.tokenOf(name, lease))
          owned.work.add(tokens.subscribe({ next, error: owned.fail }))
          queued?.next(lease)
        },
        { onBegun, onStopped: () => waited?.next() },
      )
    if (waitMs === Infinity) return wait()
    return defer(() => {
      const [queued, waited] = [new ReplaySubject<LeaseId>(1), new ReplaySubject<void>(1)]
      const released = this.#releases.pass(EMPTY)
      const limit = lockLimit({ name, waitMs, queued, released }, this.#access, this.#scheduler)
      let waiting: OwnedLease | undefined
      const error = (cause: unknown): void => waiting?.endWait?.({ error: cause })
      return merge(
        wait({ queued, waited, onBegun: (owned) => (waiting = owned) }),
        inSubscriberContext(limit).pipe(takeUntil(waited), tap({ error })),
      )
    })
  }

  #hold<T>(
    kind: Kind,
    begin: Grant,
    use: (lease: LeaseId, owned: OwnedLease, observer: Observer<T>) => void,
    { onBegun, onStopped }: OwnedLeaseHooks = {},
  ): Observable<T> {
    return new Observable((subscriber) => {
      if (this.#error !== undefined) throw this.#error
      this.#tallies?.of(begin.type === 'lock' ? 'lock-lost' : 'lease-lost', this.#access.group)
      const context = currentContext()
      const fail = (error: unknown): void => {
        owned.endWait?.({ error })
        // Stop the job first, because the subscriber's error handler may start another one.
        this.#stop(owned)
        context.runInAsyncScope(() => subscriber.error(error))
      }
      // Tag the commands for monitoring. `store locks` shows the pid. `isSingleton` marks a lock
      // that is held indefinitely, so that it is not reported as stuck.
      const signature = {
        pid: this.#mailbox.pid,
        ...(kind === 'singleton' && { isSingleton: true }),
      }
      const holder = new LeaseHolder({
        begin,
        timers: this.#timers,
        thread: servicesBehind(this.#mailbox)?.thread,
        propose: (command) =>
          this.#propose(begin.type === 'lock' ? { ...command, ...signature } : command),
        onGranted: (lease) => context.runInAsyncScope(() => use(lease, owned, subscriber)),
        onError: (error) => fail(this.#onLost(error, owned, begin)),
        onReleased: (error) => this.#onReleased(owned, error),
      })
      const owned: OwnedLease = {
        kind,
        holder,
        fail,
        work: new Subscription(onStopped),
        released: new Subject(),
        callOrder: latestCallOrder(),
        endWait: beginStoreCall(this.#mailbox, this.#access.group, kind),
        hasLease: false,
        hasLock: false,
        isRunning: false,
      }
      this.#subscribed.add(owned)
      onBegun?.(owned)
      if (this.#mayBegin(kind)) {
        if (begin.type === 'lock' && kind === 'singleton') {
          const { group } = this.#access
          owned.unlist = this.#tallies?.jobs.add(begin.name, group, () => stateOf(owned))
        }
        this.#unreleased.add(owned)
        holder.start()
      } else if (kind === 'withLock' || this.#closesByItself) this.#interrupt(owned, closedError)
      return () => {
        owned.endWait?.()
        this.#subscribed.delete(owned)
        this.#stop(owned)
      }
    })
  }

  #mayBegin(kind: Kind): boolean {
    if (kind === 'singleton') return this.#phase === 'open'
    return this.#phase !== 'released' && (kind !== 'withLock' || this.#phase !== 'jobs-ended')
  }

  /** Counts a lost lease or lock in the metrics, and returns the error for the subscriber. */
  #onLost(error: unknown, { hasLock }: OwnedLease, begin: Grant): unknown {
    if (!isClusterError(error, 'LOCK_LOST', 'LEASE_LOST')) return error
    this.#tallies?.add(hasLock ? 'lock-lost' : 'lease-lost', this.#access.group)
    if (hasLock || begin.type !== 'lock') return error
    const what = `the wait for the lock ${JSON.stringify(begin.name)} has ended without getting it`
    const reason = 'its place in the queue was not renewed in time'
    return new ClusterError('LOCK_LOST', `${what}: ${reason}. Subscribe again to wait anew`)
  }

  #propose(command: StoreCommand): ReturnType<StoreAccess['upkeep']> {
    const proposed = proposeForHolder(this.#access, command)
    // Hold a revocation until earlier watches have started, because they must see the keys that it
    // deletes.
    return command.type === 'revoke' ? this.#gate.pass(proposed) : proposed
  }

  #stop(owned: OwnedLease): void {
    owned.work.unsubscribe()
    if (owned.isRunning) return
    owned.unlist?.()
    if (this.#unreleased.has(owned)) this.#releases.before(owned.released).subscribe()
    owned.holder.release()
  }

  #onReleased(owned: OwnedLease, error: unknown): void {
    // Do not warn if the store has closed or failed, which is reported elsewhere.
    if (error !== undefined && this.#error === undefined && !isClusterError(error, 'CLOSED')) {
      this.#access.warn(`a lease could not be released, and is left to expire: ${messageOf(error)}`)
    }
    this.#unreleased.delete(owned)
    owned.released.complete()
    this.#progress.next()
  }
}

function abortedError(): ClusterError {
  const cause = new DOMException('the job was aborted', 'AbortError')
  return new ClusterError('CLOSED', 'the store is closed, and has aborted the job', { cause })
}

function doing(work: () => void): Observable<never> {
  return defer(() => {
    work()
    return EMPTY
  })
}

function stateOf({ hasLease, hasLock, work }: OwnedLease): JobState {
  if (hasLock) return work.closed ? 'stopping' : 'running'
  return hasLease ? 'standby' : 'waiting'
}
