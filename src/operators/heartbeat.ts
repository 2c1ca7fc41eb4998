/** The creation function `heartbeat`. */
import { type Observable, type SchedulerLike, map } from 'rxjs'
import {
  A_FUNCTION,
  A_SCHEDULER,
  checkArgument,
  numberFrom,
} from '../common/model/check-arguments.ts'
import { everyInterval } from '../common/ports/long-timer.ts'
import { defaultScheduler } from '../common/runtime/system.ts'

/**
 * Emits a value immediately, and then once per interval.
 *
 * ```ts usage
 * heartbeat(1_000, (index) => ({ type: 'beat', index }))
 *   .pipe(broadcast())
 *   .subscribe(node.outbox)
 * ```
 *
 * ```marbles
 * # emits immediately and then every 3 ms, until the subscriber unsubscribes
 * heartbeat 3
 * subscribe ^-------!
 * ----
 * result    a--b--c--
 * a = 0
 * b = 1
 * c = 2
 * ```
 *
 * The result never completes, so end it with `takeUntil` or by unsubscribing. If `project` throws,
 * the result errors with that error. Each subscription has its own timer and index.
 *
 * @param everyMs the interval, in milliseconds, at least 1; with `Infinity` it emits once
 * @param project creates each value when it is due, given a zero-based index
 * @param scheduler schedules the emissions
 * @see {@link detectFailures} finds the peers whose heartbeats have stopped.
 */
export function heartbeat<T extends { readonly type: K }, K extends string>(
  everyMs: number,
  project: (index: number) => T,
  scheduler?: SchedulerLike,
): Observable<T>
/** The overload for messages that have no literal `type` field. */
export function heartbeat<T>(
  everyMs: number,
  project: (index: number) => T,
  scheduler?: SchedulerLike,
): Observable<T>
export function heartbeat<T>(
  everyMs: number,
  project: (index: number) => T,
  scheduler: SchedulerLike = defaultScheduler,
): Observable<T> {
  checkArgument('heartbeat', 'everyMs', everyMs, numberFrom({ min: 1 }))
  checkArgument('heartbeat', 'project', project, A_FUNCTION)
  checkArgument('heartbeat', 'scheduler', scheduler, A_SCHEDULER)
  return everyInterval(everyMs, scheduler).pipe(map((index) => project(index)))
}
