/**
 * Delivers the changes of a very large command, such as a restore, to a watcher in slices. Decoding
 * them in one task would stall all members at once, and cause an election and lost locks.
 */
import {
  Observable,
  type Observer,
  type SchedulerLike,
  type Subscriber,
  type Subscription,
  defer,
  filter,
  map,
} from 'rxjs'
import type { ChangeBatch } from '../../state/store-query.ts'
import type { StoreChange } from '../../state/store-command.ts'
import type { StoreUpdate } from '../store.ts'

const SLICE = 1_000

/** A value that may be one slice of a larger one. `continues` is set on all slices but the last. */
export type Sliced<T> = T & { readonly continues?: true }

/**
 * Returns an observer that splits the changes of large commands, and yields to the event loop
 * between slices. Small batches pass immediately, unless slices are still queued.
 * @param owner receives the errors; unsubscribing it stops the work
 */
export function slicing(
  owner: Subscriber<never>,
  scheduler: SchedulerLike,
  emit: (slice: Sliced<ChangeBatch>) => void,
): Omit<Observer<ChangeBatch>, 'complete'> {
  const waiting: Sliced<ChangeBatch>[] = []
  let pause: Subscription | undefined
  const drain = (): void => {
    pause = undefined
    while (pause === undefined && !owner.closed) {
      const slice = waiting.shift()
      if (slice === undefined) return
      if (slice.continues) owner.add((pause = scheduler.schedule(drain)))
      emit(slice)
    }
  }
  return {
    next: (batch) => {
      if (pause === undefined && batch.records.length <= SLICE) return emit(batch)
      waiting.push(...slicesOf(batch))
      if (pause === undefined) drain()
    },
    error: (error) => owner.error(error),
  }
}

/** Applies `slicing` to an Observable of batches. */
export function inSlices(
  batches: Observable<ChangeBatch>,
  scheduler: SchedulerLike,
): Observable<Sliced<ChangeBatch>> {
  return new Observable((subscriber) =>
    batches.subscribe(slicing(subscriber, scheduler, (slice) => subscriber.next(slice))),
  )
}

/** Joins slices into whole updates. A new `state` discards any incomplete update before it. */
export function joinSlices(updates: Observable<Sliced<StoreUpdate>>): Observable<StoreUpdate> {
  return defer(() => {
    let held: StoreChange[] = []
    return updates.pipe(
      filter((update) => {
        if (update.type === 'state') held = []
        else if (update.continues || held.length > 0) {
          for (const change of update.changes) held.push(change)
        }
        return !update.continues
      }),
      map((update) => (held.length === 0 ? update : { ...update, changes: held.splice(0) })),
    )
  })
}

/** Splits a batch only within large commands, so that ordinary writes cannot outrun a watcher. */
function* slicesOf({ records, next }: ChangeBatch): Generator<Sliced<ChangeBatch>> {
  let start = 0
  for (let end = SLICE; end < records.length; end += SLICE) {
    const begin = records[end]?.begin
    if (begin === 0 || begin !== records[end - SLICE]?.begin) continue
    yield { records: records.slice(start, end), next, continues: true }
    start = end
  }
  yield { records: records.slice(start), next }
}
