/** Runs the updates of one key one after another, so that those of one handle do not conflict. */
import { Observable, asapScheduler } from 'rxjs'
import { contextForOneRun } from '../../../common/runtime/subscriber-context.ts'

/** The queues of one store handle. */
export class KeyTurns {
  /** The first of each queue is running, or about to. */
  readonly #queues = new Map<string, Set<() => void>>()

  /** Subscribes to `work` once the earlier work on this key has ended. */
  take<T>(key: string, work: Observable<T>): Observable<T> {
    return new Observable((subscriber) => {
      const context = contextForOneRun()
      const start = (): void =>
        context.runInAsyncScope(() => subscriber.closed || work.subscribe(subscriber))
      const queue = this.#queues.get(key) ?? new Set()
      this.#queues.set(key, queue.add(start))
      if (queue.size === 1) start()
      return () => {
        const [first, second] = queue
        queue.delete(start)
        if (second === undefined) this.#queues.delete(key)
        else if (first === start) asapScheduler.schedule(second)
      }
    })
  }
}
