/** Makes a node's close wait for the queue of `boundedMergeMap`, whose senders have their receipts. */
import { EMPTY, Subject, type Subscription, defer, take } from 'rxjs'
import { latestCallOrder } from '../../common/handlers/handler-context.ts'
import type { NodeServices } from '../../common/ports/node-services.ts'

/** Registers one subscription of `boundedMergeMap` as running work of the node that it pauses. */
export class FinishAtClose {
  isClosing = false
  readonly #node: NodeServices
  readonly #count: () => number
  readonly #emptied = new Subject<void>()
  readonly #stopping: Subscription
  #work: Subscription
  /** No call that a running job awaits has a lower sequence number than this. */
  #oldestCall = latestCallOrder()

  /** @param count returns the number of values that are running or waiting */
  constructor(node: NodeServices, count: () => number) {
    this.#node = node
    this.#count = count
    this.#stopping = node.work.stopping.subscribe(() => (this.isClosing = true))
    this.#work = this.#register()
  }

  /** Call this when the count has changed. */
  update(): void {
    if (this.#count() === 0) {
      this.#oldestCall = latestCallOrder()
      if (this.isClosing) this.#emptied.next()
    } else if (this.#work.closed) {
      // The close has found the queue empty, but is still waiting for something else.
      this.#work = this.#register()
    }
  }

  end(): void {
    this.#stopping.unsubscribe()
    this.#work.unsubscribe()
  }

  #register(): Subscription {
    const awaited = (): string[] =>
      this.#count() === 0 ? [] : [`the queue of boundedMergeMap (${this.#count()} left)`]
    const onTimeout = (): void => {
      const advice = 'raise closeTimeoutMs, or lower bufSize'
      for (const queue of awaited())
        this.#node.warn(`a closing node has stopped waiting for ${queue}: ${advice}`)
    }
    return this.#node.work.add({
      stage: 'jobs',
      finish: defer(() => (this.#count() === 0 ? EMPTY : this.#emptied.pipe(take(1)))),
      awaited,
      oldestCall: () => (this.#count() === 0 ? Infinity : this.#oldestCall),
      onTimeout,
    })
  }
}
