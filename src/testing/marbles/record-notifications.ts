/** Records the notifications of observables in virtual time, including inner observables. */
import { marbleProblem } from './marble-test.ts'
import { type Observable, type Subscription, isObservable } from 'rxjs'
import type { TestScheduler } from 'rxjs/testing'

/** A notification and its frame. */
export type RecordedNotification =
  | { readonly frame: number; readonly kind: 'next'; readonly value: unknown }
  | { readonly frame: number; readonly kind: 'error'; readonly error: unknown }
  | { readonly frame: number; readonly kind: 'complete' }

/** The recorded notifications of one observable. */
export interface NotificationLog {
  readonly notifications: readonly RecordedNotification[]
  /** The frame at which the recording unsubscribes, or Infinity. */
  readonly until: number
  /** The logs of the inner observables that were emitted, in order. */
  readonly inner: ReadonlyMap<Observable<unknown>, NotificationLog>
}

/** An observable that exceeds this number of notifications is treated as endless. */
const NOTIFICATIONS_MAX = 500

/**
 * Records an observable between two frames.
 *
 * @param from the frame at which to subscribe
 * @param until the frame at which to unsubscribe, or Infinity
 */
export function recordNotifications(
  scheduler: TestScheduler,
  source: Observable<unknown>,
  from: number,
  until: number,
): NotificationLog {
  const notifications: RecordedNotification[] = []
  const inner = new Map<Observable<unknown>, NotificationLog>()
  let subscription: Subscription | undefined
  const append = (notification: RecordedNotification): void => {
    if (notifications.length >= NOTIFICATIONS_MAX) {
      subscription?.unsubscribe()
      throw marbleProblem(
        `a result emitted more than ${NOTIFICATIONS_MAX} values: end it with a lane such as ` +
          '"subscribe ^---!"',
      )
    }
    notifications.push(notification)
  }
  const start = (): void => {
    subscription = source.subscribe({
      next(value) {
        append({ frame: scheduler.frame, kind: 'next', value })
        if (!isObservable(value) || inner.has(value)) return
        inner.set(value, recordNotifications(scheduler, value, scheduler.frame, until))
      },
      error: (error: unknown) => append({ frame: scheduler.frame, kind: 'error', error }),
      complete: () => append({ frame: scheduler.frame, kind: 'complete' }),
    })
  }
  if (from <= scheduler.frame) start()
  else scheduler.schedule(start, from - scheduler.frame)
  if (until !== Infinity) {
    scheduler.schedule(() => subscription?.unsubscribe(), until - scheduler.frame)
  }
  return { notifications, until, inner }
}
