/** Runs the jobs of `onOneNode`, `singleton`, `withLock` and `whileLeader`. */
import {
  Observable,
  type ObservableInput,
  type Observer,
  Subscription,
  defer,
  forkJoin,
  isObservable,
  race,
  takeUntil,
  tap,
  timer,
} from 'rxjs'
import { isPromiseLike } from '../base/fields.ts'
import { messageOf, textProperty } from '../base/thrown-text.ts'
import { isClusterError } from '../model/cluster-error.ts'
import { DEFAULT_LIMITS } from '../model/limits.ts'
import { RunningWork } from '../ports/facilities/running-work.ts'
import { servicesBehind } from '../ports/node-services.ts'
import { inSubscriberContext } from '../runtime/subscriber-context.ts'
import { defaultScheduler } from '../runtime/system.ts'
import { checkJobResult } from './failure-reports.ts'
import { nextCallOrder } from './handler-context.ts'

export const STOP_ADVICE = 'make the job stop when its signal is aborted'

/**
 * The job runs that were aborted but have not finished yet, keyed by their node's `RunningWork` and
 * then by `Job.key`.
 */
const STOPPING = new WeakMap<RunningWork, Map<string, Set<Subscription>>>()

/** One run of a job. */
export interface Job<T> {
  readonly mailbox: object
  readonly work: RunningWork
  /**
   * Identifies the job. A run starts only after aborted runs with the same key have finished, or
   * `closeTimeoutMs` has passed.
   */
  readonly key: string
  /** A phrase that names the job in messages, such as `the job "mail"`. */
  readonly what: string
  /** Whether the run started while its store or node was already closing. */
  readonly isLate?: boolean
  /**
   * Whether the job's promise resolves with a result for the caller. If so, `checkJobResult` is
   * skipped, so that any value is allowed.
   */
  readonly hasResult?: boolean
  /**
   * The last part of the warning that is printed if `close` times out while this job runs. It
   * states the consequence, and what to do.
   */
  readonly ifAbandoned: string
  readonly warn: ((message: string) => void) | undefined
  start(signal: AbortSignal): ObservableInput<T>
  /** Called once, when the run has been stopped and its promise has settled. */
  onEnded(hasFailed: boolean): void
  onAbandoned?(): void
}

/**
 * Creates the `RunningWork` of a store or a replica, nested in its node's if the mailbox belongs to
 * a node.
 */
export function workWithin(mailbox: object, scheduler = defaultScheduler): RunningWork {
  const parent = servicesBehind(mailbox)?.work
  const timeoutMs = parent?.limit.timeoutMs ?? DEFAULT_LIMITS.closeTimeoutMs
  return new RunningWork({ scheduler, timeoutMs }, parent)
}

/**
 * Runs a job until `run` is unsubscribed, which aborts the job's signal and silences the observer.
 * The job starts once its aborted runs on this node have finished or timed out, and `close` waits
 * for it.
 */
export function runJob<T>(job: Job<T>, run: Subscription, observer: Observer<T>): void {
  const { mailbox, work, what, warn } = job
  const controller = new AbortController()
  const order = nextCallOrder()
  const listed = work.add({
    stage: job.isLate === true ? 'late-jobs' : 'jobs',
    awaited: () => [`${what} to end`],
    oldestCall: () => order,
    onTimeout: () => {
      warn?.(`${what} was still running when close() timed out, ${job.ifAbandoned}`)
      job.onAbandoned?.()
    },
  })
  let hasFailed = false
  // Whether the job's promise is unsettled. It is set before the job starts, because the job may
  // unsubscribe, or close its node, before it returns the promise.
  let isPending = false
  const ended = new Subscription(() => job.onEnded(hasFailed))
  ended.add(listed)
  const settle = (): void => {
    isPending = false
    if (run.closed) ended.unsubscribe()
  }
  const fromPromise = (promise: Promise<T>): Observable<T> =>
    new Observable((subscriber) => {
      const onValue = (value: T): void => {
        if (job.hasResult !== true && !run.closed) checkJobResult(mailbox, what, value)
        settle()
        subscriber.next(value)
        subscriber.complete()
      }
      const onError = (error: unknown): void => {
        if (run.closed && !isAbort(error))
          warn?.(`${what} failed after it was aborted: ${messageOf(error)}`)
        settle()
        subscriber.error(error)
      }
      promise.then(onValue, onError)
    })
  const values = defer(() => {
    let promise: Promise<T> | undefined
    isPending = true
    try {
      const result = job.start(controller.signal)
      if (isObservable(result) || !isPromiseLike(result)) return result
      return fromPromise((promise = Promise.resolve(result)))
    } finally {
      if (promise === undefined) settle()
    }
  })
  run.add(() => {
    if (isPending) listAsStopping(job, ended)
    controller.abort()
  })
  const start = (): void =>
    void values.pipe(takeUntil(untilClosed(run))).subscribe({
      next: (value) => observer.next(value),
      error: (error: unknown) => {
        const expected = servicesBehind(mailbox)?.tallies?.expected
        hasFailed = expected?.has(textProperty(error, 'code') ?? 'HANDLER_FAILED') !== true
        if (!run.closed) observer.error(error)
      },
      complete: () => run.closed || observer.complete(),
    })
  const predecessors = untilPredecessorsEnd(job)
  if (predecessors !== undefined) run.add(predecessors.subscribe(start))
  else if (!run.closed) start()
  run.add(() => isPending || ended.unsubscribe())
}

/**
 * Returns whether an error merely propagates the abort, as the error of a nested `withLock` does.
 */
function isAbort(error: unknown): boolean {
  const cause = isClusterError(error, 'CLOSED') ? error.cause : error
  return textProperty(cause, 'name') === 'AbortError'
}

function untilClosed(subscription: Subscription): Observable<void> {
  return new Observable((subscriber) =>
    subscription.add(() => {
      subscriber.next()
      subscriber.complete()
    }),
  )
}

function listAsStopping({ work, key }: Job<unknown>, ended: Subscription): void {
  const node = work.parent ?? work
  const byKey = STOPPING.get(node) ?? new Map<string, Set<Subscription>>()
  const runs = byKey.get(key) ?? new Set()
  STOPPING.set(node, byKey.set(key, runs.add(ended)))
  ended.add(() => runs.delete(ended) && runs.size === 0 && byKey.delete(key))
}

/**
 * Returns an Observable that emits when the job's aborted runs have finished, or undefined if there
 * are none. A run that ignores its signal is waited for only once, until the timeout.
 */
function untilPredecessorsEnd(job: Job<unknown>): Observable<unknown> | undefined {
  const { work, key, what, warn } = job
  const runs = STOPPING.get(work.parent ?? work)?.get(key)
  if (runs === undefined || runs.size === 0) return undefined
  const { timeoutMs, scheduler } = work.limit
  const giveUp = (): void => {
    runs.clear()
    warn?.(
      `${what} starts again, although its last run has not ended within ${timeoutMs} ms ` +
        `(closeTimeoutMs): ${STOP_ADVICE}`,
    )
  }
  const limit = timer(timeoutMs, scheduler).pipe(tap(giveUp))
  return inSubscriberContext(race(forkJoin([...runs].map(untilClosed)), limit))
}
