/**
 * Serializes the updates of each key, so that updates from the same store handle do not conflict.
 */
import { Observable, type SchedulerLike, asapScheduler, tap } from 'rxjs'
import { contextForOneRun } from '../../../../common/runtime/subscriber-context.ts'

/**
 * Cap on how much of one update's duration counts as contention. A read and a commit take far less,
 * so a longer update indicates an outage.
 */
export const KEY_UPDATE_MS_MAX = 1_000

interface Queue {
  /** The start callbacks of the queued updates. The first update is running, or about to run. */
  readonly starts: Set<() => void>
  /** The total duration of the successful updates, each capped at `KEY_UPDATE_MS_MAX`. */
  busyMs: number
}

/** A FIFO mutex for each key of one store handle. */
export class KeyMutex {
  readonly #queues = new Map<string, Queue>()
  readonly #scheduler: SchedulerLike

  constructor(scheduler: SchedulerLike) {
    this.#scheduler = scheduler
  }

  /**
   * Subscribes to `work` once the earlier work on this key has ended.
   * @param onWaited called when `work` acquires the mutex, with the time spent behind successful
   *   work, which is work that emitted a value
   */
  runExclusive<T>(
    key: string,
    work: Observable<T>,
    onWaited?: (key: string, waitedMs: number) => void,
  ): Observable<T> {
    return new Observable((subscriber) => {
      const context = contextForOneRun()
      const queue = this.#queues.get(key) ?? { starts: new Set(), busyMs: 0 }
      const { starts, busyMs: busyBeforeMs } = queue
      const queuedMs = this.#scheduler.now()
      const run = (): void => {
        const startMs = this.#scheduler.now()
        onWaited?.(key, Math.min(startMs - queuedMs, queue.busyMs - busyBeforeMs))
        const onSuccess = (): void => {
          queue.busyMs += Math.min(this.#scheduler.now() - startMs, KEY_UPDATE_MS_MAX)
        }
        work.pipe(tap(onSuccess)).subscribe(subscriber)
      }
      const start = (): void => context.runInAsyncScope(() => subscriber.closed || run())
      this.#queues.set(key, queue)
      if (starts.add(start).size === 1) start()
      return () => {
        const [first, second] = starts
        starts.delete(start)
        if (second === undefined) this.#queues.delete(key)
        else if (first === start) asapScheduler.schedule(second)
      }
    })
  }
}
