/** Lets a close finish the writes of a store handle that were subscribed to before. */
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

/** What the public writes of a handle pass through, so that a close waits for them. */
export interface WriteGuards {
  readonly writeGuard: LateGuard
  readonly updateGuard: LateGuard
  /** For the run of an `update`'s function, which may wait for a write of its own. */
  readonly changeGuard: LateGuard
}

/** Returns the guards of all public writes, and the work that finishes them. */
export function pendingWrites(
  access: StoreAccess,
  lateGuard: LateGuard,
): { readonly guards: WriteGuards; readonly work: Work } {
  const progress = new Subject<void>()
  let count = 0
  let earlierUpdates = 0
  /** The orders of the running functions of updates, the oldest first. */
  const runningChanges = new Set<number>()
  let isClosing = false
  const onEnded = (): void => {
    if (--count === 0) progress.next()
  }
  const subscribe = <T>(write: Observable<T>, subscriber: Subscriber<T>): void => {
    // A later write is not sent, so that it fails with `CLOSED`, and leaves no doubt.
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
    // A write whose subscriber has left may still wait for its turn.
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
