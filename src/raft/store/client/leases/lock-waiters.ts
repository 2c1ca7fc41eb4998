/** Notifies waiting leases when they acquire their lock. All waiters for one lock share a watch. */
import type { LeaseId, Revision } from '../../state/store-command.ts'
import { Observable, type Subscriber, Subscription, defer, startWith, switchMap } from 'rxjs'
import { type StoreAccess, retryAfter } from '../shared/store-access.ts'
import { ChangeFeed } from '../watches/change-feed.ts'
import { decodeValue } from '../../state/stored-value.ts'
import { lockKey } from '../../state/store-record.ts'

interface Lock {
  readonly waiters: Map<LeaseId, Subscriber<Revision>>
  readonly watch: Subscription
  /**
   * The latest holder seen. It is kept because the watch may see a lease acquire the lock before
   * that lease's grant is answered.
   */
  holder?: { readonly lease: LeaseId; readonly token: Revision }
}

/** The lock waiters of one store handle. */
export class LockWaiters {
  readonly #access: StoreAccess
  readonly #feed: ChangeFeed
  readonly #locks = new Map<string, Lock>()

  constructor(access: StoreAccess) {
    this.#access = access
    this.#feed = new ChangeFeed(access)
  }

  /** Emits the fencing token once the lease holds the lock, and completes. */
  tokenOf(name: string, lease: LeaseId): Observable<Revision> {
    return new Observable((subscriber) => {
      const known = this.#locks.get(name)
      const lock = known ?? { waiters: new Map(), watch: new Subscription() }
      this.#locks.set(name, lock)
      lock.waiters.set(lease, subscriber)
      if (known === undefined) this.#watch(lockKey(name), lock)
      else wakeHolder(lock)
      return () => {
        lock.waiters.delete(lease)
        if (lock.waiters.size > 0) return
        this.#locks.delete(name)
        lock.watch.unsubscribe()
      }
    })
  }

  #watch(key: string, lock: Lock): void {
    let attempts = 0
    // Retry with a linearizable read, because the watch may have failed while the local state is
    // being repaired.
    const read = defer(() =>
      this.#access.read({ type: 'get', key }, attempts++ === 0 ? 'local' : 'linearizable'),
    )
    const batches = read.pipe(
      switchMap((page) => this.#feed.watch(key, page.revision + 1).pipe(startWith(page))),
      retryAfter('REVISION_COMPACTED'),
    )
    const watch = batches.subscribe({
      next: ({ records }) => {
        const latest = records.findLast((record) => record.key === key)
        if (latest?.value === undefined) return
        lock.holder = { lease: decodeValue(latest.value) as LeaseId, token: latest.revision }
        wakeHolder(lock)
      },
      error: (error) => lock.waiters.forEach((waiter) => waiter.error(error)),
    })
    lock.watch.add(watch)
  }
}

function wakeHolder({ holder, waiters }: Lock): void {
  if (holder === undefined) return
  const waiter = waiters.get(holder.lease)
  waiter?.next(holder.token)
  waiter?.complete()
}
