/** Delays a write until each earlier subscription to `watch` knows its first revision. */
import { Observable } from 'rxjs'
import { ClusterError } from '../../../../common/model/cluster-error.ts'

/** Orders a store handle's calls after earlier work, such as a write after the start of a watch. */
export class WriteGate {
  /** The blocking work and the delayed writes, oldest first. Only a write has `send`. */
  readonly #queue = new Set<{ readonly send?: () => void }>()
  #writes = 0

  /** Delays later writes until `start` has ended. */
  before<T>(start: Observable<T>): Observable<T> {
    return new Observable((subscriber) => {
      const place = {}
      this.#queue.add(place)
      start.subscribe(subscriber)
      return () => {
        this.#queue.delete(place)
        if (this.#writes > 0) this.#drain()
      }
    })
  }

  /**
   * Subscribes to `write` once the earlier blocking work has ended.
   * @param heldMax the limit of delayed writes, beyond which it errors with `OVERLOADED`
   * @param onOrdered called at each subscription, when the write takes its place in the order
   */
  pass<T>(write: Observable<T>, heldMax: number = Infinity, onOrdered?: () => void): Observable<T> {
    return new Observable((subscriber) => {
      onOrdered?.()
      if (this.#queue.size === 0) return write.subscribe(subscriber)
      if (this.#writes >= heldMax) {
        const advice = 'send fewer at a time, for example by limiting the concurrency of mergeMap'
        throw new ClusterError(
          'OVERLOADED',
          `too many writes (${this.#writes}) are waiting for a result: ${advice}`,
        )
      }
      const place = { send: () => void write.subscribe(subscriber) }
      this.#queue.add(place)
      this.#writes++
      return () => {
        if (this.#queue.delete(place)) this.#writes--
      }
    })
  }

  #drain(): void {
    for (const place of this.#queue) {
      if (place.send === undefined) return
      this.#queue.delete(place)
      this.#writes--
      place.send()
    }
  }
}
