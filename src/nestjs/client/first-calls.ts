/**
 * Holds a client's first events back, because a node that has just started knows neither the
 * handlers' queues, nor the listeners that a fan-out event must reach.
 */
import { Subscription, filter, merge, onErrorResumeNextWith, takeUntil, timer } from 'rxjs'
import { promiseOf } from '../../common/base/promise-of.ts'
import { defaultScheduler } from '../../common/runtime/system.ts'
import type { ClusterNode } from '../../node/cluster-node.ts'
import { synced } from '../../services/flow/synced.ts'
import type { RouteWatch } from '../shared/route-watch.ts'

/** The calls to one service that wait until the node knows enough about it. They keep their order. */
export class FirstCalls {
  readonly #node: ClusterNode
  readonly #watch: RouteWatch
  readonly #service: string
  readonly #timeoutMs: number
  /** Resolves when the calls may leave. */
  #synced: Promise<void> | undefined
  #waiting = 0

  constructor(node: ClusterNode, watch: RouteWatch, service: string, timeoutMs: number) {
    this.#node = node
    this.#watch = watch
    this.#service = service
    this.#timeoutMs = timeoutMs
  }

  /** Whether any call waits. If none does, events skip the `await`, so no request overtakes them. */
  get isHolding(): boolean {
    return this.#waiting > 0
  }

  mustWait(isToAll: boolean): boolean {
    return this.isHolding || (this.#synced === undefined && (isToAll || !this.#isAnnounced))
  }

  /** Calls `send` once the calls may leave. */
  async hold<T>(isToAll: boolean, send: () => T | Promise<T>): Promise<T> {
    this.#waiting++
    await (this.#synced ??= this.#sync(isToAll))
    this.#waiting--
    return send()
  }

  /**
   * Sends a request behind the waiting events, or at its timeout.
   * @param send gets what is left of the timeout, and returns a function that cancels the request
   * @returns a function that cancels the request
   */
  holdRequest(timeoutMs: number, send: (leftMs: number) => () => void): () => void {
    const endMs = defaultScheduler.now() + timeoutMs
    const call = new Subscription()
    const start = (): void => {
      if (held.closed) return
      held.unsubscribe()
      call.add(send(Math.max(0, Math.round(endMs - defaultScheduler.now()))))
    }
    const held = defaultScheduler.schedule(start, timeoutMs)
    call.add(held)
    void this.hold(false, start)
    return () => call.unsubscribe()
  }

  /** Makes the next events wait again. Call it when the client stops watching the routes. */
  reset(): void {
    if (!this.isHolding) this.#synced = undefined
  }

  /** Whether some instance has announced its patterns and queues. */
  get #isAnnounced(): boolean {
    return this.#watch.forEvents?.ownersOf(this.#service, undefined) !== undefined
  }

  #sync(isToAll: boolean): Promise<void> {
    const announced = this.#watch.changes.pipe(filter(() => !isToAll && this.#isAnnounced))
    const enough = merge(announced, timer(this.#timeoutMs, defaultScheduler))
    // The only error is that the node has closed, with which each event then fails by itself.
    return promiseOf(synced(this.#node).pipe(takeUntil(enough), onErrorResumeNextWith()))
  }
}
