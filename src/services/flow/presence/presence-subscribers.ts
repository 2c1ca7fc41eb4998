/** The subscribers of one presence, or of one of its keys. */
import { type Observable, Subject, first } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import { WAIT_MS_MAX } from '../association/arrivals.ts'
import type { DirectoryRecord } from '../directory/record.ts'
import { type TimeSlicer, SlicedQueue, type SlicedWork } from '../time-slicer.ts'

/**
 * A record before and after a change. `before` is undefined for an addition, and `after` for a
 * removal.
 */
export interface RecordChange {
  readonly before: DirectoryRecord | undefined
  readonly after: DirectoryRecord | undefined
}

/**
 * One subscriber of a presence. Each method returns a resumable job, which builds the subscriber's
 * own copy of the update.
 */
export interface PresenceSubscriber {
  showState(records: readonly DirectoryRecord[]): SlicedWork
  showChanges(changes: readonly RecordChange[]): SlicedWork
}

/** What `PresenceSubscribers` needs from the node's `Presences`. */
export interface SubscribersHost {
  readonly slicer: TimeSlicer
  /** Called once all of `subscribers` have received every change to the records of node `owner`. */
  onDelivered(owner: Pid, subscribers: PresenceSubscribers): void
}

interface Change extends RecordChange {
  readonly number: number
  after: DirectoryRecord | undefined
}

/**
 * Delivers each batch of changes to the subscribers one after another. So only one copy of the
 * batch exists at a time, and a change has no per-subscriber cost until its batch is delivered.
 */
export class PresenceSubscribers {
  readonly #host: SubscribersHost
  readonly #records: ReadonlySet<DirectoryRecord>
  /** The queue that spreads delivery over time slices. Undefined if delivery never yields. */
  readonly #queue: SlicedQueue | undefined
  readonly #newcomers = new Set<PresenceSubscriber>()
  /** Maps each subscriber to the number of the last change included in its initial state. */
  readonly #subscribers = new Map<PresenceSubscriber, number>()
  readonly #pending = new Set<Change>()
  /**
   * The pending changes that a later change may be merged into, keyed by their resulting record.
   */
  readonly #mergeable = new Map<DirectoryRecord | undefined, Change>()
  /** Emits the number of the last change of each batch, once that batch is delivered. */
  readonly #delivered = new Subject<number>()
  #owners = new Set<Pid>()
  #changes = 0
  #isDue = false
  /** When the current delivery began. Undefined while nothing is being delivered. */
  #busySinceMs: number | undefined

  constructor(host: SubscribersHost, records: ReadonlySet<DirectoryRecord>, isSliced: boolean) {
    this.#host = host
    this.#records = records
    this.#queue = isSliced ? new SlicedQueue(host.slicer) : undefined
  }

  get isEmpty(): boolean {
    return this.#newcomers.size + this.#subscribers.size === 0
  }

  add(subscriber: PresenceSubscriber): void {
    this.#newcomers.add(subscriber)
    this.#start()
  }

  delete(subscriber: PresenceSubscriber): void {
    this.#newcomers.delete(subscriber)
    this.#subscribers.delete(subscriber)
  }

  /**
   * Buffers a change until `flush`. If the subscribers are slow, changes to the same entry are
   * merged, which bounds the buffer.
   */
  push(owner: Pid, { before, after }: RecordChange): void {
    this.#owners.add(owner)
    const earlier = this.#mergeable.get(before)
    this.#mergeable.delete(before)
    const change = earlier ?? { before, after, number: ++this.#changes }
    change.after = after
    if (change.before === undefined && after === undefined) this.#pending.delete(change)
    else this.#pending.add(change)
    if (after !== undefined && this.#isBehind) this.#mergeable.set(after, change)
  }

  flush(): void {
    this.#isDue = true
    this.#start()
  }

  /**
   * Emits once the subscribers have received all changes so far. Call it only while some are
   * undelivered, or it waits for the next batch.
   */
  caughtUp(): Observable<unknown> {
    const changes = this.#changes
    return this.#delivered.pipe(first((last) => last >= changes))
  }

  get #isBehind(): boolean {
    const sinceMs = this.#busySinceMs
    return sinceMs !== undefined && this.#host.slicer.nowMs - sinceMs > WAIT_MS_MAX
  }

  #start(): void {
    if (this.#busySinceMs !== undefined) return
    this.#busySinceMs = this.#host.slicer.nowMs
    const steps = this.#serve()
    if (this.#queue !== undefined) this.#queue.push(() => steps.next().done === true)
    else for (const _ of steps);
  }

  /**
   * Delivers the pending changes and initial states, and yields whenever the time slice is used up.
   */
  *#serve(): Generator<void> {
    try {
      while (this.#isDue || this.#newcomers.size > 0) {
        yield* this.#isDue ? this.#deliverBatch() : this.#greet()
      }
    } finally {
      this.#busySinceMs = undefined
    }
  }

  *#deliverBatch(): Generator<void> {
    const [changes, owners] = [[...this.#pending], this.#owners]
    this.#pending.clear()
    this.#mergeable.clear()
    this.#owners = new Set()
    this.#isDue = false
    const last = this.#changes
    for (const [subscriber, seen] of this.#subscribers) {
      // Stop here: the remaining subscribers joined during this batch, so their initial state
      // already includes it.
      if (seen >= last) break
      const isWhole = seen < (changes[0]?.number ?? Infinity)
      yield* this.#run(
        subscriber.showChanges(isWhole ? changes : changes.filter((one) => one.number > seen)),
      )
      if (this.#newcomers.size > 0) yield* this.#greet()
    }
    for (const owner of owners) if (!this.#owners.has(owner)) this.#host.onDelivered(owner, this)
    this.#delivered.next(last)
  }

  *#greet(): Generator<void> {
    const [subscriber] = this.#newcomers as Set<PresenceSubscriber> & [PresenceSubscriber]
    this.#newcomers.delete(subscriber)
    this.#subscribers.set(subscriber, this.#changes)
    this.#mergeable.clear()
    yield* this.#run(subscriber.showState([...this.#records]))
  }

  *#run(work: SlicedWork): Generator<void> {
    while (!work()) yield
    if (!this.#host.slicer.spend()) yield
  }
}
