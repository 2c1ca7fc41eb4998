/** The leases, locks and jobs of one store handle, and their release when it closes. */
import { type Grant, LeaseHolder } from './hold-lease.ts'
import type { HeldLock, JobLock, Lease } from './store.ts'
import type { LeaseId, StoreCommand } from '../state/store-command.ts'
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
  from,
  ignoreElements,
  isObservable,
  merge,
  startWith,
  takeUntil,
  takeWhile,
  tap,
  timer,
} from 'rxjs'
import type { StoreAccess } from './store-access.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { LeaseTimers } from './lease-timers.ts'
import { LockWaiters } from './lock-waiters.ts'
import type { WriteGate } from './write-gate.ts'
import type { JobState } from '../../../common/ports/job-subscribers.ts'
import type { Tallies } from '../../../common/ports/tallies.ts'
import { ClusterError, isClusterError } from '../../../common/model/cluster-error.ts'
import { codeOf } from '../../../services/flow/call-meters.ts'
import { isPromiseLike } from '../../../common/base/fields.ts'
import { messageOf } from '../../../common/base/thrown-text.ts'
import { currentContext, inSubscriberContext } from '../../../common/runtime/subscriber-context.ts'
import { checkJobResult } from '../../../common/handlers/failure-reports.ts'
import { servicesOf } from '../../../common/ports/node-services.ts'
import { ErrorReports } from '../../../common/ports/error-reports.ts'
import { lockLimit } from './lock-limit.ts'

/** How long closing waits for the group to confirm releases: enough for one election. */
const RELEASE_MS = 2_500

/** One lease with what depends on it. */
interface Holding {
  readonly holder: LeaseHolder
  /** The wait for a lock, and the job. */
  readonly work: Subscription
  readonly fail: (error: unknown) => void
  /** The subscriber holds a lock and runs its own work, which only an error can stop. */
  isBare: boolean
  /** For a lock: whether the holding has its place in the queue, and the lock itself. */
  hasLease: boolean
  hasLock: boolean
  /** Ends the monitoring of a singleton. */
  unlist?: (() => void) | undefined
}

/** Everything that one store handle holds. */
export class Holdings {
  readonly #access: StoreAccess
  readonly #mailbox: object
  readonly #gate: WriteGate
  readonly #scheduler: SchedulerLike
  readonly #timers: LeaseTimers
  /** Goes with the commands of a lock, so that `store locks` can name its node. */
  readonly #signature: { readonly pid: Pid | undefined }
  readonly #waiters: LockWaiters
  readonly #tallies: Tallies | undefined
  readonly #reports: ErrorReports
  readonly #subscribed = new Set<Holding>()
  readonly #unreleased = new Set<Holding>()
  /** The names of jobs whose promise has not settled. */
  readonly #running = new Map<Holding, string>()
  /** Emits when `#unreleased` or `#running` shrinks. */
  readonly #progress = new Subject<void>()
  #isClosing = false
  #error: unknown

  constructor(
    access: StoreAccess,
    gate: WriteGate,
    scheduler: SchedulerLike,
    mailbox: { readonly pid?: Pid } = {},
  ) {
    this.#mailbox = mailbox
    this.#tallies = servicesOf(mailbox)?.tallies
    this.#signature = { pid: mailbox.pid }
    this.#access = access
    this.#reports = new ErrorReports(access)
    this.#gate = gate
    this.#scheduler = scheduler
    this.#timers = new LeaseTimers(scheduler)
    this.#waiters = new LockWaiters(access)
  }

  lease(ttlMs: number): Observable<Lease> {
    return this.#hold({ type: 'grant', ttlMs }, (lease, _, observer) => observer.next({ lease }))
  }

  lock(name: string, ttlMs: number, waitMs = Infinity): Observable<HeldLock> {
    return this.#lock({ type: 'lock', name, ttlMs }, waitMs, (lock, holding, observer) => {
      holding.isBare = true
      observer.next(lock)
      if (!holding.work.closed) return
      this.#reports.warnOnce(
        'released at once',
        `the lock ${JSON.stringify(name)} was released as soon as it was granted, as happens with ` +
          'firstValueFrom or take(1), so it protects nothing that follows: use withLock',
      )
    })
  }

  /** Runs a job under a lock, and ends with it. */
  job<T>(
    name: string,
    ttlMs: number,
    job: (lock: JobLock) => ObservableInput<T>,
    isSingleton = false,
    waitMs = Infinity,
  ): Observable<T> {
    return this.#lock(
      { type: 'lock', name, ttlMs, ...(isSingleton && { isSingleton }) },
      waitMs,
      (lock, holding, observer) => {
        const controller = new AbortController()
        const { signal } = controller
        const check = (value: T): void =>
          checkJobResult(this.#mailbox, `the job ${JSON.stringify(name)}`, value)
        const values = defer(() => {
          // The job may unsubscribe, or close the store, before it returns its promise.
          this.#running.set(holding, name)
          let promise: Promise<T> | undefined
          try {
            // Not enumerable, so that the lock can be sent or stored.
            const result = job(Object.defineProperty(lock, 'signal', { value: signal }) as JobLock)
            if (!isObservable(result) && isPromiseLike(result)) promise = Promise.resolve(result)
            return promise && isSingleton ? from(promise).pipe(tap(check)) : from(promise ?? result)
          } finally {
            if (promise === undefined) this.#onSettled(holding)
            else void this.#await(promise, name, signal).then(() => this.#onSettled(holding))
          }
        })
        // The names of locks are often made from data.
        const countEnd = this.#tallies?.startJob(isSingleton ? name : 'withLock')
        let hasFailed = false
        holding.work.add(() => {
          controller.abort()
          countEnd?.(hasFailed)
        })
        // An observer of its own: stopping the job must not unsubscribe the subscriber.
        const stopped = new Observable<void>((stop) => holding.work.add(() => stop.next()))
        values.pipe(takeUntil(stopped)).subscribe({
          next: (value) => observer.next(value),
          error: (error) => {
            hasFailed = !signal.aborted && this.#tallies?.expected.has(codeOf(error)) !== true
            if (!signal.aborted) observer.error(error)
          },
          complete: () => signal.aborted || observer.complete(),
        })
      },
    )
  }

  /** Ends all present and future subscriptions with an error. */
  fail(error: unknown): void {
    this.#error ??= error
    for (const holding of [...this.#subscribed]) holding.fail(error)
  }

  /**
   * Stops jobs and releases everything; unsubscribing gives up. Subscribers are not told, because
   * those with `takeUntil(node.closed)` expect no error before it. So the lock of one that runs its
   * own work is released by the members, after the node has closed.
   *
   * @param pid that of this node
   */
  release(pid: Pid | undefined): Observable<unknown> {
    return defer(() => {
      this.#isClosing = true
      const hasLeases = this.#unreleased.size > 0 && this.#access.hasContact
      for (const holding of [...this.#unreleased]) if (!holding.isBare) this.#stop(holding)
      const confirmed = defer(() => {
        for (const { holder } of [...this.#unreleased]) holder.releaseWithNode(pid)
        return concat(this.#untilEmpty(this.#unreleased), this.#access.handOver())
      }).pipe(takeUntil(timer(RELEASE_MS, this.#scheduler)))
      return concat(this.#untilEmpty(this.#running), hasLeases ? confirmed : EMPTY)
    }).pipe(finalize(() => this.#abandon()))
  }

  #untilEmpty(items: { readonly size: number }): Observable<never> {
    return this.#until(() => items.size === 0)
  }

  #until(isDone: () => boolean): Observable<never> {
    return this.#progress.pipe(
      startWith(undefined),
      takeWhile(() => !isDone()),
      ignoreElements(),
    )
  }

  #abandon(): void {
    const { warn, hasContact } = this.#access
    for (const [holding, name] of this.#running) {
      warn(
        `the job ${JSON.stringify(name)} was still running when close() timed out, so its lock ` +
          'is left to expire: make the job stop when its signal is aborted, even while its calls ' +
          'wait for a group without a leader',
      )
      holding.unlist?.()
      holding.holder.abandon()
      this.#unreleased.delete(holding)
    }
    const { size } = this.#unreleased
    if (size === 0 || !hasContact) return
    warn(`closed before the group confirmed that all leases were released (${size} left to expire)`)
  }

  #lock<T>(
    begin: Extract<Grant, { readonly type: 'lock' }>,
    waitMs: number,
    use: (lock: HeldLock, holding: Holding, observer: Observer<T>) => void,
  ): Observable<T> {
    const { name } = begin
    const wait = (queued?: Subject<LeaseId>, acquired?: Subject<void>): Observable<T> =>
      this.#hold(begin, (lease, holding, observer) => {
        holding.hasLease = true
        const next = (token: number): void => {
          holding.hasLock = true
          acquired?.next()
          use({ lease, token }, holding, observer)
        }
        const tokens = inSubscriberContext(this.#waiters.tokenOf(name, lease))
        holding.work.add(tokens.subscribe({ next, error: holding.fail }))
        queued?.next(lease)
      })
    if (waitMs === Infinity) return wait()
    return defer(() => {
      const [queued, acquired] = [new ReplaySubject<LeaseId>(1), new ReplaySubject<void>(1)]
      const released = defer(() => this.#untilReleased())
      const limit = lockLimit({ name, waitMs, queued, released }, this.#access, this.#scheduler)
      return merge(wait(queued, acquired), inSubscriberContext(limit).pipe(takeUntil(acquired)))
    })
  }

  /** A job's caller goes on before the release is confirmed, and may try the same lock again. */
  #untilReleased(): Observable<never> {
    const isReleasing = (one: Holding): boolean => one.work.closed && !this.#running.has(one)
    const releasing = [...this.#unreleased].filter(isReleasing)
    return this.#until(() => !releasing.some((one) => this.#unreleased.has(one)))
  }

  #hold<T>(
    begin: Grant,
    use: (lease: LeaseId, holding: Holding, observer: Observer<T>) => void,
  ): Observable<T> {
    return new Observable((subscriber) => {
      if (this.#error !== undefined) throw this.#error
      this.#tallies?.of(begin.type === 'lock' ? 'lock-lost' : 'lease-lost', this.#access.group)
      const context = currentContext()
      const fail = (error: unknown): void => {
        // The job stops first: the subscriber may start another one.
        this.#stop(holding)
        context.runInAsyncScope(() => subscriber.error(error))
      }
      // A singleton keeps its lock for good, which monitoring must not take for a stuck one.
      const signature = { ...this.#signature, ...('isSingleton' in begin && { isSingleton: true }) }
      const holder = new LeaseHolder({
        begin,
        timers: this.#timers,
        propose: (command) =>
          this.#propose(begin.type === 'lock' ? { ...command, ...signature } : command),
        onGranted: (lease) => context.runInAsyncScope(() => use(lease, holding, subscriber)),
        onError: (error) => fail(this.#onLost(error, holding, begin)),
        onReleased: (error) => this.#onReleased(holding, error),
      })
      const holding: Holding = {
        holder,
        fail,
        work: new Subscription(),
        isBare: false,
        hasLease: false,
        hasLock: false,
      }
      this.#subscribed.add(holding)
      if (!this.#isClosing) {
        if (begin.type === 'lock' && 'isSingleton' in begin) {
          const { group } = this.#access
          holding.unlist = this.#tallies?.jobs.add(begin.name, group, () => stateOf(holding))
        }
        this.#unreleased.add(holding)
        holder.start()
      }
      return () => {
        this.#subscribed.delete(holding)
        this.#stop(holding)
      }
    })
  }

  /** Counts a loss, and returns the error for the subscriber. */
  #onLost(error: unknown, { hasLock }: Holding, begin: Grant): unknown {
    if (!isClusterError(error, 'LOCK_LOST', 'LEASE_LOST')) return error
    this.#tallies?.add(hasLock ? 'lock-lost' : 'lease-lost', this.#access.group)
    if (hasLock || begin.type !== 'lock') return error
    const what = `the wait for the lock ${JSON.stringify(begin.name)} has ended without getting it`
    const reason = 'its place in the queue was not renewed in time'
    return new ClusterError('LOCK_LOST', `${what}: ${reason}. Subscribe again to wait anew`)
  }

  #propose(command: StoreCommand): ReturnType<StoreAccess['upkeep']> {
    const proposed = this.#access.upkeep(command)
    // A revocation deletes keys, which earlier watches must see.
    return command.type === 'revoke' ? this.#gate.pass(proposed) : proposed
  }

  #stop(holding: Holding): void {
    holding.work.unsubscribe()
    if (this.#running.has(holding)) return
    holding.unlist?.()
    holding.holder.release()
  }

  /** Waits for a job, and reports an error that comes too late for its subscriber. */
  #await(job: Promise<unknown>, name: string, signal: AbortSignal): Promise<unknown> {
    return job.catch((error: unknown) => {
      if (!signal.aborted || (error as Error | undefined)?.name === 'AbortError') return
      const what = `the job ${JSON.stringify(name)} failed after it was aborted`
      this.#access.warn(`${what}: ${messageOf(error)}`)
    })
  }

  #onSettled(holding: Holding): void {
    this.#running.delete(holding)
    if (holding.work.closed) this.#stop(holding)
    this.#progress.next()
  }

  #onReleased(holding: Holding, error: unknown): void {
    // The end of the store is reported elsewhere.
    if (error !== undefined && this.#error === undefined && !isClusterError(error, 'CLOSED')) {
      this.#access.warn(`a lease could not be released, and is left to expire: ${messageOf(error)}`)
    }
    this.#unreleased.delete(holding)
    this.#progress.next()
  }
}

function stateOf({ hasLease, hasLock, work }: Holding): JobState {
  if (hasLock) return work.closed ? 'stopping' : 'running'
  return hasLease ? 'standby' : 'waiting'
}
