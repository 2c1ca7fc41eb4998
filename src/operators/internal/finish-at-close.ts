/** Makes a node's close wait for the queue of `boundedMergeMap`, whose senders have their receipts. */
import { NEVER, type Subscription, type Unsubscribable, defer } from 'rxjs'
import { type NodeServices, servicesBehind } from '../../common/ports/node-services.ts'
import { latestCallOrder } from '../../common/handlers/handler-context.ts'

/** The part that one subscription of `boundedMergeMap` has in the close of the node that it pauses. */
export class FinishAtClose {
  readonly #node: NodeServices
  readonly #source: { pause(): Unsubscribable }
  /** No call that the queue's jobs await has a lower sequence number than this. */
  #oldestCall = latestCallOrder()
  /** Registered while values are running or waiting. */
  #work: Subscription | undefined
  #pause: Unsubscribable | undefined
  #count = 0

  private constructor(node: NodeServices, source: { pause(): Unsubscribable }) {
    this.#node = node
    this.#source = source
  }

  /** Returns undefined if the source is neither a node nor a channel. */
  static of(source: { pause(): Unsubscribable }): FinishAtClose | undefined {
    const node = servicesBehind(source)
    return node && new FinishAtClose(node, source)
  }

  /** Takes the number of values that are running or waiting. */
  update(count: number): void {
    this.#count = count
    if (count > 0) this.#work ??= this.#register()
    else this.#unregister()
  }

  /** Lets the close go on, and the source resume. */
  end(): void {
    this.#unregister()
    this.#pause?.unsubscribe()
  }

  #unregister(): void {
    const work = this.#work
    this.#work = undefined
    this.#oldestCall = latestCallOrder()
    work?.unsubscribe()
  }

  #register(): Subscription {
    const describe = (): string => `the queue of boundedMergeMap (${this.#count} left)`
    // The pause outlasts the queue, so that later envelopes stay with their senders.
    const finish = defer(() => {
      this.#pause ??= this.#source.pause()
      return NEVER
    })
    return this.#node.work.add({
      stage: 'jobs',
      finish,
      awaited: () => [describe()],
      oldestCall: () => this.#oldestCall,
      onTimeout: () =>
        this.#node.warn(
          `a closing node has stopped waiting for ${describe()}: raise closeTimeoutMs, or lower bufSize`,
        ),
    })
  }
}
