/** The subscribers of one presence, or of one of its keys. */
import { type Observable, Subject, first } from 'rxjs'
import type { Pid } from '../../../common/model/pid.ts'
import { WAIT_MS_MAX } from '../association/arrivals.ts'
import type { DirectoryRecord } from '../directory/record.ts'
import { type TimeSlicer, SlicedQueue, type SlicedWork } from '../time-slicer.ts'

/** A record before and after a change; undefined where there is none. */
export interface RecordChange {
  readonly before: DirectoryRecord | undefined
  readonly after: DirectoryRecord | undefined
}

/** One subscriber. It makes its copy of an update in the work that it returns. */
export interface Viewer {
  showState(records: readonly DirectoryRecord[]): SlicedWork
  showChanges(changes: readonly RecordChange[]): SlicedWork
}

/** What an audience needs of the node's presences. */
export interface AudienceHost {
  readonly slicer: TimeSlicer
  /** Every viewer has got all changes of this owner's records. */
  onDelivered(owner: Pid, audience: Audience): void
}

interface Change extends RecordChange {
  readonly number: number
  after: DirectoryRecord | undefined
}

/**
 * Serves its viewers in rounds, one after another, from one list of changes. So only one copy
 * exists at a time, and a change costs nothing per viewer until its round.
 */
export class Audience {
  readonly #host: AudienceHost
  readonly #records: ReadonlySet<DirectoryRecord>
  /** Undefined if the viewers do not wait for the time slice. */
  readonly #queue: SlicedQueue | undefined
  readonly #newcomers = new Set<Viewer>()
  /** Each with the number of the last change that its state included. */
  readonly #viewers = new Map<Viewer, number>()
  readonly #pending = new Set<Change>()
  /** By their result, the pending changes into which a later one may merge. */
  readonly #mergeable = new Map<DirectoryRecord | undefined, Change>()
  /** Emits after each round the number of its last change. */
  readonly #rounds = new Subject<number>()
  #owners = new Set<Pid>()
  #changes = 0
  #isDue = false
  /** Set while it is serving viewers. */
  #busySinceMs: number | undefined

  constructor(host: AudienceHost, records: ReadonlySet<DirectoryRecord>, isSliced: boolean) {
    this.#host = host
    this.#records = records
    this.#queue = isSliced ? new SlicedQueue(host.slicer) : undefined
  }

  get isEmpty(): boolean {
    return this.#newcomers.size + this.#viewers.size === 0
  }

  add(viewer: Viewer): void {
    this.#newcomers.add(viewer)
    this.#start()
  }

  delete(viewer: Viewer): void {
    this.#newcomers.delete(viewer)
    this.#viewers.delete(viewer)
  }

  /** Keeps a change until `flush`. Slow viewers get only the latest value, which bounds the list. */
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

  /** Emits once the viewers have got the changes so far. Some must still be under way. */
  caughtUp(): Observable<unknown> {
    const changes = this.#changes
    return this.#rounds.pipe(first((last) => last >= changes))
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

  /** Yields whenever the time is over. */
  *#serve(): Generator<void> {
    try {
      while (this.#isDue || this.#newcomers.size > 0) {
        yield* this.#isDue ? this.#round() : this.#greet()
      }
    } finally {
      this.#busySinceMs = undefined
    }
  }

  *#round(): Generator<void> {
    const [changes, owners] = [[...this.#pending], this.#owners]
    this.#pending.clear()
    this.#mergeable.clear()
    this.#owners = new Set()
    this.#isDue = false
    const last = this.#changes
    for (const [viewer, seen] of this.#viewers) {
      // The viewers from here on have come during this round.
      if (seen >= last) break
      const isWhole = seen < (changes[0]?.number ?? Infinity)
      yield* this.#run(
        viewer.showChanges(isWhole ? changes : changes.filter((one) => one.number > seen)),
      )
      if (this.#newcomers.size > 0) yield* this.#greet()
    }
    for (const owner of owners) if (!this.#owners.has(owner)) this.#host.onDelivered(owner, this)
    this.#rounds.next(last)
  }

  *#greet(): Generator<void> {
    const [viewer] = this.#newcomers as Set<Viewer> & [Viewer]
    this.#newcomers.delete(viewer)
    this.#viewers.set(viewer, this.#changes)
    this.#mergeable.clear()
    yield* this.#run(viewer.showState([...this.#records]))
  }

  *#run(work: SlicedWork): Generator<void> {
    while (!work()) yield
    if (!this.#host.slicer.spend()) yield
  }
}
