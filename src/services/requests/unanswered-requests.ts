/** Makes a node's close wait for the requests that other nodes have sent to its pid. */
import { AsyncSubject, type Subscription, defer, takeUntil, tap } from 'rxjs'
import { delayOf } from '../../common/ports/long-timer.ts'
import type { NodeServices } from '../../common/ports/node-services.ts'

/** Counts the running requests of one handler that have no reply yet. */
export class UnansweredRequests {
  /** Whether the node has begun to close, so that a new request might be cut off. */
  isClosing = false
  #count = 0
  readonly #answered = new AsyncSubject<never>()

  add(): void {
    this.#count++
  }

  remove(): void {
    if (--this.#count === 0 && this.isClosing) this.#answered.complete()
  }

  /**
   * Delays the close for at most half of its timeout. A request by pid is never cancelled, so its
   * caller may have left long ago, and the jobs, writes and releases need the other half.
   */
  delayClose(node: NodeServices, name: string, oldestCall: () => number): Subscription {
    const { scheduler, timeoutMs } = node.work.limit
    const describe = (): string => `its requests by pid to end (${this.#count} for "${name}")`
    const giveUp = (): void =>
      node.warn(
        `a closing node has stopped waiting for ${describe()} after half of closeTimeoutMs: ` +
          'raise that option, or answer them when the node starts closing',
      )
    const finish = defer(() => {
      this.isClosing = true
      if (this.#count === 0) return []
      return this.#answered.pipe(takeUntil(delayOf(timeoutMs / 2, scheduler).pipe(tap(giveUp))))
    })
    const awaited = (): string[] => (this.#count > 0 ? [describe()] : [])
    return node.work.add({ stage: 'handlers', finish, awaited, oldestCall })
  }
}
