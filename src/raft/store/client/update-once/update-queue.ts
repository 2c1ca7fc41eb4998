/**
 * Serves the waiting `updateOnce` calls of one key, one attempt after another. An attempt reads
 * the key and the markers of some calls, runs their functions, and writes one transaction. A call
 * waits until an attempt has settled it, so after a conflict it simply takes part in the next one.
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

/** A wait of this length marks a backlog. It leaves most of the usual timeout of 5 s. */
const BACKLOG_MS = 1_000
/** Enough for another instance in the same region to read and write. */
const PAUSE_MS_MAX = 100
/** An attempt runs no further function after this time, which is far below an election timeout. */
const CHANGES_MS_MAX = 100

interface Waiting {
  readonly sinceMs: number
  readonly context: Context
}

/** Emits whether it has changed the key. */
type UpdateAttempt = Observable<boolean>

/** The calls of one store handle on one key. It lasts while a call waits or a write is under way. */
export class UpdateQueue {
  readonly #setup: KeySetup
  readonly #key: string
  /** In the order of subscription. */
  readonly #waiting = new Map<UpdateCall, Waiting>()
  readonly #attempts: Subscription
  /** A write goes on without subscribers, so that a later one gets its outcome. */
  #isWriting = false
  #callsMax = BATCH_CALLS_MAX
  /** The time that conflicts have cost since the latest batch was done. */
  #conflictsMs = 0
  /** When the current attempt began. */
  #attemptStartMs = 0
  /** When the latest batch was done, and how long that was after the one before. */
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
        // The calls of one task share an attempt.
        subscribeOn(asapScheduler),
        switchMap((pauseMs) => this.#afterAttempt(pauseMs)),
        repeat(),
      )
      .subscribe()
    this.#attempts.add(onEnded)
  }

  /** Lets a call wait. Its function will run in the present async context. */
  add(call: UpdateCall): void {
    if (this.#waiting.has(call)) return
    this.#waiting.set(call, { sinceMs: this.#setup.scheduler.now(), context: currentContext() })
  }

  /** Keeps the function of a call from running again. */
  remove(call: UpdateCall): void {
    this.#waiting.delete(call)
    this.#endIfIdle()
  }

  #endIfIdle(): void {
    if (this.#waiting.size === 0 && !this.#isWriting) this.#attempts.unsubscribe()
  }

  /** Emits how long to pause afterwards. */
  #attempt(): Observable<number> {
    const { random, scheduler } = this.#setup
    this.#attemptStartMs = scheduler.now()
    // In a backlog, the oldest calls would time out during their write, so the newest go first.
    const candidates = [...this.#waiting.keys()].slice(this.#hasBacklog() ? -BATCH_CALLS_MAX : 0)
    return this.#read(candidates.slice(0, this.#callsMax)).pipe(
      map((hasWon) => {
        const isSerial = candidates.length === 1 && this.#waiting.size <= 1
        if (!hasWon || isSerial) return 0
        // Without a pause, the instance nearest to the leader would win every conflict.
        return random() * Math.min(2 * (scheduler.now() - this.#attemptStartMs), PAUSE_MS_MAX)
      }),
    )
  }

  /**
   * Returns whether the oldest call has waited long, and serving all would take long too. By age
   * alone, one stall would let the new calls of a pool of workers pass the oldest for ever.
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
        // With a marker that is older than the value, a request could be refused by its own result.
        if (markers.some(({ revision }) => revision < page.revision)) return of(false)
        this.#isWriting = true
        // Under `retry`, a refused call waits again at once. Its marker would fail the whole batch.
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
        // Nothing was written, perhaps because of one call. Smaller batches single it out.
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
      // The next read brings this error to the calls.
      catchError(() => EMPTY),
    )
  }
}
