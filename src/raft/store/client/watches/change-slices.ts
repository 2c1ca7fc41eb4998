/**
 * Hands a very large command, such as a restore, to a watcher in slices. Decoding it in one task
 * would stall every member at the same moment, and cost the group its leader and its locks.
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

/** A value that the next one may continue. */
export type Sliced<T> = T & { readonly continues?: true }

/**
 * Returns an observer of batches that lets timers and sockets run between slices. Other batches pass
 * at once, unless they are behind one.
 *
 * @param owner gets the errors, and ends the work when it closes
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

/** Emits the slices of `slicing`. */
export function inSlices(
  batches: Observable<ChangeBatch>,
  scheduler: SchedulerLike,
): Observable<Sliced<ChangeBatch>> {
  return new Observable((subscriber) =>
    batches.subscribe(slicing(subscriber, scheduler, (slice) => subscriber.next(slice))),
  )
}

/** Emits whole updates. A new state discards the slices before it. */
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

/** Cuts only within large commands, so that ordinary writes cannot outrun a watcher. */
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
