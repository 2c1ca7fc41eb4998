/** Reads a replica's changes, waits for new ones, and retains those that readers still need. */
import { type ChangeBatch, type Fits, readChanges } from '../state/store-query.ts'
import { Observable, type Subscriber, asapScheduler } from 'rxjs'
import { PrefixIndex } from '../state/prefix-index.ts'
import type { Revision } from '../state/store-command.ts'
import type { StoreState } from '../state/store-state.ts'
import { compactedError } from '../client/shared/store-access.ts'

/**
 * Wake all waiters after this number of changes, even to other keys, so that their positions
 * advance well before compaction.
 */
const PROGRESS_CHANGES = 2_000

/** Serves the changes of one replica to watches. */
export class ChangeSource {
  readonly #replica: { readonly state: StoreState }
  readonly #index = new PrefixIndex<Subscriber<void>>()
  /** Maps each waiter to the revision that it waits for. */
  readonly #waiters = new Map<Subscriber<void>, Revision>()
  /**
   * The oldest revision that readers have asked for, in the current sweep period and in the
   * previous one.
   */
  #needed: [Revision, Revision] = [Infinity, Infinity]
  /** The first revision that the scheduled `#notify` will check. Undefined if none is scheduled. */
  #unseen: Revision | undefined
  #progressAt: Revision = 0

  constructor(replica: { readonly state: StoreState }) {
    this.#replica = replica
    this.onRestored()
  }

  /** Keeps the changes from revision `first` on, until `sweep` has been called twice. */
  retain(first: Revision): void {
    this.#needed[0] = Math.min(this.#needed[0], first)
  }

  sweep(): void {
    this.#needed = [Infinity, this.#needed[0]]
    for (const first of this.#waiters.values()) this.retain(first)
    this.#replica.state.history.release()
  }

  /** @throws ClusterError `REVISION_COMPACTED` */
  read(prefixes: readonly string[], first: Revision, fits: Fits): ChangeBatch {
    const batch = readChanges(this.#replica.state, prefixes, first, fits)
    if (batch === undefined) throw compactedError(first)
    this.retain(batch.next)
    return batch
  }

  /** Emits once, as soon as there may be something to read from revision `first` on. */
  whenChanged(prefixes: readonly string[], first: Revision): Observable<void> {
    return new Observable((subscriber) => {
      const found = readChanges(this.#replica.state, prefixes, first, () => false)
      if (found === undefined || found.isPartial || found.next - first >= PROGRESS_CHANGES) {
        return wake(subscriber)
      }
      this.retain(first)
      this.#waiters.set(subscriber, first)
      for (const prefix of prefixes) this.#index.add(prefix, subscriber)
      return () => {
        this.#waiters.delete(subscriber)
        for (const prefix of prefixes) this.#index.delete(prefix, subscriber)
      }
    })
  }

  /**
   * Called before each command is applied. Schedules one notification for all commands of a task.
   */
  onCommand(): void {
    if (this.#unseen !== undefined || this.#waiters.size === 0) return
    const first = (this.#unseen = this.#replica.state.revision + 1)
    asapScheduler.schedule(() => this.#notify(first))
  }

  /** Called when a snapshot has replaced the state. */
  onRestored(): void {
    this.#replica.state.history.neededFrom = () => Math.min(...this.#needed)
    if (this.#waiters.size > 0) asapScheduler.schedule(() => this.#wakeAll())
  }

  #notify(first: Revision): void {
    const { history, revision } = this.#replica.state
    this.#unseen = undefined
    if (revision >= this.#progressAt) return this.#wakeAll()
    for (let at = first; at <= revision; at++) {
      const record = history.at(at)
      if (record === undefined) return this.#wakeAll()
      this.#index.forEachMatch(record.key, wake)
    }
  }

  #wakeAll(): void {
    this.#progressAt = this.#replica.state.revision + PROGRESS_CHANGES
    for (const waiter of [...this.#waiters.keys()]) wake(waiter)
  }
}

function wake(waiter: Subscriber<void>): void {
  waiter.next()
  waiter.complete()
}
