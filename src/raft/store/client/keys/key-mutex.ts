/** Runs the updates of one key one after another, so that those of one handle do not conflict. */
import { Observable, type SchedulerLike, asapScheduler, tap } from 'rxjs'
import { contextForOneRun } from '../../../../common/runtime/subscriber-context.ts'

/** A read and a commit take far less. A longer update has met an outage, and not a busy key. */
export const KEY_UPDATE_MS_MAX = 1_000

interface Queue {
  /** The first is running, or about to. */
  readonly starts: Set<() => void>
  /** The total time of the updates that have succeeded. */
  busyMs: number
}

/** A mutex for each key of one store handle. Waiters get it in the order of their arrival. */
export class KeyMutex {
  readonly #queues = new Map<string, Queue>()
  readonly #scheduler: SchedulerLike

  constructor(scheduler: SchedulerLike) {
    this.#scheduler = scheduler
  }

  /**
   * Subscribes to `work` once the earlier work on this key has ended. Work succeeds by emitting.
   *
   * @param onWaited called when `work` gets the mutex, with the time that it has spent behind work
   *   that succeeded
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
