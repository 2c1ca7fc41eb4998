/**
 * Runs the waiting `updateOnce` calls of one key, in successive attempts. An attempt reads the key
 * and the markers (keys that record applied requests) of a batch of calls, runs their callbacks,
 * and writes one transaction. After a conflict, the calls stay queued for the next attempt.
 */
import {
  EMPTY,
  type Observable,
  type Subscription,
  asapScheduler,
  catchError,
  defer,
  forkJoin,
  map,
  of,
  repeat,
  subscribeOn,
  switchMap,
  takeUntil,
  tap,
  timer,
} from 'rxjs'
import { isClusterError } from '../../../../common/model/cluster-error.ts'
import { type Context, currentContext } from '../../../../common/runtime/subscriber-context.ts'
import { decodeValue } from '../../state/stored-value.ts'
import { KEY_UPDATE_MS_MAX } from '../keys/key-mutex.ts'
import { type KeySetup, writeStep } from '../keys/key-steps.ts'
import type { Page } from '../shared/store-access.ts'
import {
  BATCH_CALLS_MAX,
  UpdateBatch,
  type UpdateCall,
  type UpdateOutcome,
  repeatOutcome,
} from './update-batch.ts'

/** The wait that indicates a backlog. It leaves most of the usual call timeout of 5 s. */
const BACKLOG_MS = 1_000
/**
 * Maximum pause between attempts: enough for another instance in the same region to read and write.
 */
const PAUSE_MS_MAX = 100
/** Time budget for the `change` callbacks of one attempt. It is far below an election timeout. */
const CHANGES_MS_MAX = 100

interface Waiting {
  readonly sinceMs: number
  readonly context: Context
}

/** An attempt, which emits whether it changed the key. */
type UpdateAttempt = Observable<boolean>

/**
 * One store handle's queue for one key. It exists while a call is waiting or a write is in flight.
 */
export class UpdateQueue {
  readonly #setup: KeySetup
  readonly #key: string
  /** The waiting calls, in order of subscription. */
  readonly #waiting = new Map<UpdateCall, Waiting>()
  readonly #attempts: Subscription
  /**
   * Whether a write is in flight. It continues without subscribers, so that a later subscriber gets
   * its outcome.
   */
  #isWriting = false
  #callsMax = BATCH_CALLS_MAX
  /** The time lost to conflicts since the latest completed batch. */
  #conflictsMs = 0
  /** When the current attempt began. */
  #attemptStartMs = 0
  /** When the latest batch completed. `#batchMs` is the interval between the last two batches. */
  #doneMs: number
  #batchMs = 0

  constructor(setup: KeySetup, key: string, onEnded: () => void) {
    this.#setup = setup
    this.#key = key
    this.#doneMs = setup.scheduler.now()
    const attempt = defer(() => this.#attempt())
    this.#attempts = setup.mutex
      .runExclusive(key, attempt)
      .pipe(
        // Defer the attempt, so that all calls from the same task share it.
        subscribeOn(asapScheduler),
        switchMap((pauseMs) => this.#afterAttempt(pauseMs)),
        repeat(),
      )
      .subscribe()
    this.#attempts.add(onEnded)
  }

  /** Queues a call. Its callback will run in the current async context. */
  add(call: UpdateCall): void {
    if (this.#waiting.has(call)) return
    this.#waiting.set(call, { sinceMs: this.#setup.scheduler.now(), context: currentContext() })
  }

  /** Dequeues a call, so that its callback does not run again. */
  remove(call: UpdateCall): void {
    this.#waiting.delete(call)
    this.#endIfIdle()
  }

  #endIfIdle(): void {
    if (this.#waiting.size === 0 && !this.#isWriting) this.#attempts.unsubscribe()
  }

  /** Runs one attempt, and emits how long to pause afterwards. */
  #attempt(): Observable<number> {
    const { random, scheduler } = this.#setup
    this.#attemptStartMs = scheduler.now()
    // In a backlog, serve the newest calls first, because the oldest would time out during their
    // write.
    const candidates = [...this.#waiting.keys()].slice(this.#hasBacklog() ? -BATCH_CALLS_MAX : 0)
    return this.#read(candidates.slice(0, this.#callsMax)).pipe(
      map((hasWon) => {
        const isSerial = candidates.length === 1 && this.#waiting.size <= 1
        if (!hasWon || isSerial) return 0
        // Pause after a success, or the instance nearest to the leader would win every conflict.
        return random() * Math.min(2 * (scheduler.now() - this.#attemptStartMs), PAUSE_MS_MAX)
      }),
    )
  }

  /**
   * Returns whether the oldest call has waited long, and draining the queue would also take long.
   * If only age counted, then after one stall the new calls of a worker pool would starve the
   * oldest call.
   */
  #hasBacklog(): boolean {
    const nowMs = this.#setup.scheduler.now()
    const [oldest] = this.#waiting.values()
    if (oldest === undefined || nowMs - oldest.sinceMs < BACKLOG_MS) return false
    const batches = Math.ceil(this.#waiting.size / BATCH_CALLS_MAX)
    return batches * Math.max(this.#batchMs, nowMs - this.#doneMs) >= BACKLOG_MS
  }

  #read(calls: readonly UpdateCall[]): UpdateAttempt {
    const get = (key: string): Observable<Page> =>
      this.#setup.access.read({ type: 'get', key }, 'linearizable')
    return forkJoin([get(this.#key), forkJoin(calls.map(({ marker }) => get(marker)))]).pipe(
      switchMap(([page, markers]) => {
        // Retry if a marker was read at an older revision than the value. The value could already
        // include that request, and `change` might then refuse it.
        if (markers.some(({ revision }) => revision < page.revision)) return of(false)
        this.#isWriting = true
        // Build the batch only from calls without a marker. Under `retry`, a refused call is queued
        // again at once, and its marker would fail the whole batch.
        const unmarked: UpdateCall[] = []
        for (const [at, call] of calls.entries()) {
          const marker = markers[at]?.records[0]
          if (marker === undefined) unmarked.push(call)
          else this.#settle(call, repeatOutcome(call, marker.value && decodeValue(marker.value)))
        }
        return this.#write(this.#batchOf(unmarked, page))
      }),
      catchError((error: unknown) => this.#fail(calls, error)),
    )
  }

  #batchOf(calls: readonly UpdateCall[], { records }: Page): UpdateBatch {
    const { scheduler } = this.#setup
    const batch = new UpdateBatch(this.#key, records[0])
    const startMs = scheduler.now()
    for (const call of calls) {
      this.#waiting.get(call)?.context.runInAsyncScope(() => batch.add(call))
      if (scheduler.now() - startMs >= CHANGES_MS_MAX) break
    }
    return batch
  }

  #write(batch: UpdateBatch): UpdateAttempt {
    const transaction = batch.transaction()
    if (transaction === undefined) {
      this.#onDone(batch)
      return of(false)
    }
    return defer(() => writeStep(this.#setup, 'updateOnce', transaction, this.#setup.guard)).pipe(
      map(({ isDone }) => isDone),
      tap((isDone) => (isDone ? this.#onDone(batch) : this.#onConflict())),
      catchError((error: unknown) => {
        const calls = [...batch.outcomes.keys()]
        // Nothing was written, perhaps because of a single call. Halve the batch to isolate that
        // call.
        const isRefusal = isClusterError(error, 'INVALID_ARGUMENT', 'STORE_FULL', 'LEASE_LOST')
        if (!isRefusal || calls.length === 1) return this.#fail(calls, error)
        this.#callsMax = Math.floor(calls.length / 2)
        return of(false)
      }),
    )
  }

  #onDone({ outcomes }: UpdateBatch): void {
    this.#batchMs = this.#setup.scheduler.now() - this.#doneMs
    this.#doneMs += this.#batchMs
    this.#conflictsMs = 0
    this.#callsMax = Math.min(2 * this.#callsMax, BATCH_CALLS_MAX)
    for (const [call, outcome] of outcomes) this.#settle(call, outcome)
  }

  #onConflict(): void {
    const { busyKeys, scheduler } = this.#setup
    this.#conflictsMs += Math.min(scheduler.now() - this.#attemptStartMs, KEY_UPDATE_MS_MAX)
    busyKeys.onConflict('updateOnce', this.#key, this.#conflictsMs)
  }

  #fail(calls: readonly UpdateCall[], error: unknown): UpdateAttempt {
    for (const call of calls) this.#settle(call, { error })
    return of(false)
  }

  #settle(call: UpdateCall, outcome: UpdateOutcome): void {
    this.#waiting.delete(call)
    call.settle(outcome)
  }

  #afterAttempt(pauseMs: number): Observable<unknown> {
    const { access, scheduler } = this.#setup
    this.#isWriting = false
    this.#endIfIdle()
    if (this.#attempts.closed) return EMPTY
    return timer(pauseMs, scheduler).pipe(
      takeUntil(access.ended),
      // Ignore the error here. The next read delivers it to the calls.
      catchError(() => EMPTY),
    )
  }
}
