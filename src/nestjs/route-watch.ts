/** Follows the announced patterns, from their first use until it is released. */
import { Observable, Subscription, type Subscriber } from 'rxjs'
import { closedForGood } from '../common/model/closed-error.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import { type PresenceEntry, presenceList } from '../services/flow/track.ts'
import { PATTERNS, Routes } from './routes.ts'

/** The current routes of a node's cluster. */
export class RouteWatch {
  readonly #node: ClusterNode
  /** A Subject would need quadratic time for a burst of calls that wait for the first routes. */
  readonly #waiting = new Set<Subscriber<Routes>>()
  #following = Subscription.EMPTY
  #entries: readonly PresenceEntry<string[]>[] | undefined
  /** The index of `#entries`, which is built only for a call. */
  #routes: Routes | undefined

  constructor(node: ClusterNode) {
    this.#node = node
  }

  /** Undefined until the first patterns have arrived. It does not begin to follow them. */
  get current(): Routes | undefined {
    return (this.#routes ??= this.#entries && new Routes(this.#entries))
  }

  /** Emits the routes after each change, in the order of subscription. It errors if the node closes. */
  readonly changes: Observable<Routes> = new Observable((subscriber) => {
    this.#waiting.add(subscriber)
    subscriber.add(() => this.#waiting.delete(subscriber))
    this.follow()
  })

  follow(): void {
    if (!this.#following.closed) return
    this.#following = presenceList(this.#node, PATTERNS).subscribe({
      next: (entries) => {
        this.#entries = entries
        this.#routes = undefined
        for (const subscriber of [...this.#waiting]) subscriber.next(this.current as Routes)
      },
      error: (error: unknown) => this.#fail(error),
      complete: () => this.#fail(closedForGood(`node ${this.#node.pid} was closed`)),
    })
  }

  /** Stops following, unless a call still waits. A later use begins again. */
  release(): void {
    if (this.#waiting.size > 0) return
    this.#following.unsubscribe()
    this.#entries = this.#routes = undefined
  }

  #fail(error: unknown): void {
    this.#following.unsubscribe()
    this.#entries = this.#routes = undefined
    for (const subscriber of [...this.#waiting]) subscriber.error(error)
  }
}
