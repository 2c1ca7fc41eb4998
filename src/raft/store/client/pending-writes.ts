/** Makes a close wait for the writes that a store handle began earlier. */
import {
  EMPTY,
  Observable,
  Subject,
  type Subscriber,
  catchError,
  concat,
  defer,
  startWith,
  takeUntil,
  takeWhile,
} from 'rxjs'
import { nextCallOrder } from '../../../common/handlers/handler-context.ts'
import type { Work } from '../../../common/ports/facilities/running-work.ts'
import type { LateGuard } from '../../../common/runtime/late-subscriptions.ts'
import type { StoreAccess } from './shared/store-access.ts'

/** Operators that wrap a handle's public writes, so that a close waits for them. */
export interface WriteGuards {
  readonly writeGuard: LateGuard
  readonly updateGuard: LateGuard
  /** Wraps a run of an `update` callback, which may itself wait for another write. */
  readonly changeGuard: LateGuard
}

/** Returns the guards for all public writes, and the close step that waits for those writes. */
export function pendingWrites(
  access: StoreAccess,
  lateGuard: LateGuard,
): { readonly guards: WriteGuards; readonly work: Work } {
  const progress = new Subject<void>()
  let count = 0
  let earlierUpdates = 0
  /** The sequence numbers of the running `update` callbacks, oldest first. */
  const runningChanges = new Set<number>()
  let isClosing = false
  const onEnded = (): void => {
    if (--count === 0) progress.next()
  }
  const subscribe = <T>(write: Observable<T>, subscriber: Subscriber<T>): void => {
    // Once a close has reached the `writes` stage, do not send a new write, so that it fails with
    // `CLOSED` and has certainly had no effect. But send the write if an `update` from before that
    // stage is pending and a callback is running, because that callback may be awaiting the write.
    if (isClosing && (earlierUpdates === 0 || runningChanges.size === 0)) {
      const ended = access.ended.pipe(catchError(() => EMPTY))
      return lateGuard.subscribe(concat(ended, write), subscriber)
    }
    count++
    subscriber.add(onEnded)
    lateGuard.subscribe(write, subscriber)
  }
  const subscribeUpdate = <T>(update: Observable<T>, subscriber: Subscriber<T>): void => {
    if (!isClosing) {
      earlierUpdates++
      subscriber.add(() => earlierUpdates--)
    }
    subscribe(update, subscriber)
  }
  const subscribeChange = <T>(change: Observable<T>, subscriber: Subscriber<T>): void => {
    const order = nextCallOrder()
    runningChanges.add(order)
    subscriber.add(() => runningChanges.delete(order))
    change.subscribe(subscriber)
  }
  const finish = defer(() => {
    isClosing = true
    const subscribed = progress.pipe(
      startWith(undefined),
      takeWhile(() => count > 0),
    )
    // Also wait for writes whose subscriber has unsubscribed, which may still be queued.
    return concat(subscribed, access.untilAnswered()).pipe(takeUntil(access.outOfContact))
  })
  const awaited = (): string[] =>
    count === 0 ? [] : [`the store "${access.group}" to answer its writes (${count})`]
  const oldestCall = (): number => runningChanges.values().next().value ?? Infinity
  return {
    guards: {
      writeGuard: guardOf(subscribe),
      updateGuard: guardOf(subscribeUpdate),
      changeGuard: guardOf(subscribeChange),
    },
    work: { stage: 'writes', finish, awaited, oldestCall },
  }
}

function guardOf(subscribe: LateGuard['subscribe']): LateGuard {
  const guard = <T>(write: Observable<T>): Observable<T> =>
    new Observable((subscriber) => subscribe(write, subscriber))
  return Object.assign(guard, { subscribe })
}
