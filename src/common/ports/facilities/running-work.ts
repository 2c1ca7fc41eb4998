/**
 * Tracks the work that `close` waits for, and ends it in this order:
 *
 *     stopping ─► handlers ─► jobs ─► late jobs ─► writes ─► releases ─► links
 *
 * A stage begins when all earlier stages are empty, so each piece of work can still use whatever
 * ends after it. Late jobs are jobs that a handler or another job starts during the close. A store
 * or a replica has its own `RunningWork`, nested in its node's, so that it can also close by
 * itself.
 */
import { AsyncSubject, type Observable, type SchedulerLike, Subscription, finalize } from 'rxjs'

const STAGES = ['handlers', 'jobs', 'late-jobs', 'writes', 'releases'] as const

/** Something that a close waits for. */
export interface Work {
  readonly stage: (typeof STAGES)[number]
  /** Describes what is still running, as phrases that complete the sentence "close waits for …". */
  readonly awaited?: () => readonly string[]
  /**
   * Returns the sequence number (from `nextCallOrder`) of this work's oldest running call into
   * application code.
   */
  readonly oldestCall?: () => number
  /**
   * Finishes the work. It is subscribed to when the stage begins or the close times out, and the
   * work is done when it ends. If omitted, the work is done when the subscription from `add` is
   * unsubscribed.
   */
  readonly finish?: Observable<unknown>
  readonly onTimeout?: () => void
}

/** How long a close may take. */
export interface CloseLimit {
  readonly scheduler: SchedulerLike
  readonly timeoutMs: number
}

interface Entry {
  readonly work: Work
  readonly subscription: Subscription
  hasBegun: boolean
}

/** The running work of a node, a store handle or a replica. */
export class RunningWork {
  /** Emits when this owner or its parent begins to close, which aborts the jobs. */
  readonly stopping = new AsyncSubject<void>()
  /** Completes after `abandon`, which a node calls before it closes its links. */
  readonly ended = new AsyncSubject<never>()
  readonly limit: CloseLimit
  readonly parent: RunningWork | undefined
  readonly #entries = STAGES.map(() => new Set<Entry>())
  readonly #link: Subscription | undefined
  /** The index of the latest stage that has begun. */
  #stage = -1
  #onIdle: (() => void) | undefined
  #closed: AsyncSubject<never> | undefined

  constructor(limit: CloseLimit, parent?: RunningWork) {
    this.limit = limit
    this.parent = parent
    this.#link = parent?.stopping.subscribe(this.stopping)
  }

  /** Descriptions of the work that is still running. */
  get awaited(): string[] {
    const all = this.#entries.flatMap((entries) => [...entries])
    return [...new Set(all.flatMap(({ work }) => work.awaited?.() ?? []))]
  }

  /**
   * Whether the close has reached its last stage, `releases`. It then no longer waits for any
   * handler or job.
   */
  get isReleasing(): boolean {
    return this.#stage === STAGES.length - 1
  }

  get isEmpty(): boolean {
    return this.#entries.every(({ size }) => size === 0)
  }

  /**
   * Returns whether the close waits for a call into application code whose sequence number is at
   * most `order`.
   */
  waitsForCallUpTo(order: number): boolean {
    for (const entries of this.#entries)
      for (const { work } of entries) if ((work.oldestCall?.() ?? Infinity) <= order) return true
    return false
  }

  /**
   * Registers work that the close must wait for.
   * @returns a subscription that removes the work when it is unsubscribed
   */
  add(work: Work): Subscription {
    // Move a late write to the last stage, or a continuous writer would keep that stage from
    // beginning.
    const isLateWrite = work.stage === 'writes' && this.#stage >= STAGES.indexOf('writes')
    const stage = STAGES.indexOf(isLateWrite ? 'releases' : work.stage)
    const lists = this.parent === undefined ? [this] : [this, this.parent]
    const entry: Entry = { work, subscription: new Subscription(), hasBegun: false }
    for (const list of lists) list.#entries[stage]?.add(entry)
    if (lists.some((list) => list.#stage >= stage)) begin(entry)
    entry.subscription.add(() => {
      for (const list of lists) list.#entries[stage]?.delete(entry)
      for (const list of lists) list.#advance()
    })
    return entry.subscription
  }

  /** Signals the jobs to stop. */
  stop(): void {
    this.#link?.unsubscribe()
    this.stopping.next()
    this.stopping.complete()
  }

  /**
   * Runs the stages in order. Once the last stage has begun, calls `onIdle` each time no work is
   * left.
   */
  finish(onIdle: () => void): void {
    this.#onIdle = onIdle
    this.#begin(0)
  }

  /** Abandons any remaining work, when the close has finished draining or has timed out. */
  abandon(): void {
    this.#onIdle = undefined
    this.#stage = STAGES.length - 1
    giveUp(this.#entries)
    this.ended.complete()
  }

  /**
   * Stops the jobs, and finishes all work within the timeout. The `releases` stage is exempt,
   * because it has its own timeout. Every call returns the same Observable.
   */
  close(): Observable<never> {
    if (this.#closed !== undefined) return this.#closed
    const closed = (this.#closed = new AsyncSubject<never>())
    const { scheduler, timeoutMs } = this.limit
    const timer = scheduler.schedule(() => giveUp(this.#entries.slice(0, -1)), timeoutMs)
    this.stop()
    this.finish(() => {
      timer.unsubscribe()
      closed.complete()
    })
    return closed
  }

  #begin(stage: number): void {
    this.#stage = stage
    for (const entry of [...(this.#entries[stage] ?? [])]) begin(entry)
    if (this.#stage === stage) this.#advance()
  }

  #advance(): void {
    if (this.#onIdle === undefined) return
    if (this.#entries.some(({ size }, stage) => size > 0 && stage <= this.#stage)) return
    if (this.isReleasing) this.#onIdle()
    else this.#begin(this.#stage + 1)
  }
}

function giveUp(stages: readonly ReadonlySet<Entry>[]): void {
  const all = stages.flatMap((entries) => [...entries])
  // Call all `onTimeout` callbacks first, because ending one piece of work may end another.
  for (const { work } of all) work.onTimeout?.()
  for (const entry of all) {
    begin(entry)
    entry.subscription.unsubscribe()
  }
}

function begin(entry: Entry): void {
  const { work, subscription, hasBegun } = entry
  entry.hasBegun = true
  if (hasBegun || subscription.closed) return
  subscription.add(work.finish?.pipe(finalize(() => subscription.unsubscribe())).subscribe())
}
