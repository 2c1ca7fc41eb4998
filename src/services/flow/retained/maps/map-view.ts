/** The decoded values behind `retainedMap`, and the updates that its subscribers get. */
import type { Subscriber } from 'rxjs'
import type { Decode } from '../../../../common/handlers/decode-with.ts'
import { type Sink, emitOrFail } from '../../../../common/handlers/sink.ts'
import { type Context, currentContext } from '../../../../common/runtime/subscriber-context.ts'
import type { RejectedMessage } from '../../../../operators/decode-message.ts'
import { fieldsOf, valueIn } from '../../topics/topic-cell.ts'
import type { Entry } from '../history/entry.ts'
import type { Cause } from '../history/history.ts'
import type { RetainedTopic, Watcher } from '../retained-topic.ts'
import type { RetainedChange, RetainedUpdate } from './map-update.ts'

interface Reader {
  readonly subscriber: Subscriber<RetainedUpdate>
  readonly asyncContext: Context
  /**
   * The changes for the next update, keyed by subject. `isKnown` is whether the subscriber already
   * has a value for that subject.
   */
  readonly pending: Map<string, { readonly change: RetainedChange; readonly isKnown: boolean }>
  /**
   * The last update's `waitingFor`, `unreached` and rejection count, as a string for detecting
   * changes. Undefined before the first update.
   */
  told: string | undefined
}

/**
 * The retained map of one pattern. Its values change synchronously with the history, and its
 * subscribers are notified asynchronously.
 */
export class MapView implements Watcher {
  readonly values = new Map<string, unknown>()
  readonly rejected = new Set<string>()
  readonly #topic: RetainedTopic
  readonly #pattern: string
  readonly #decode: Decode<unknown>
  readonly #onRejected: Sink<RejectedMessage>
  readonly #readers = new Set<Reader>()
  /** The subscribers for which no update is queued. */
  readonly #idle = new Set<Reader>()
  readonly #stop: () => void
  /** How many times `rejected` has changed. */
  #rejections = 0

  /**
   * Begins to watch the topic.
   * @throws ClusterError `OVERLOADED` if the node has too many records
   */
  constructor(
    topic: RetainedTopic,
    pattern: string,
    decode: Decode<unknown>,
    rejected: Sink<RejectedMessage>,
  ) {
    this.#topic = topic
    this.#pattern = pattern
    this.#decode = decode
    this.#onRejected = rejected
    this.#stop = topic.watch(pattern, this)
  }

  /** Whether the map has subscribers. It stops updating when the last one unsubscribes. */
  get isOpen(): boolean {
    return this.#readers.size > 0
  }

  get isComplete(): boolean {
    return this.#topic.waitingFor(this.#pattern)?.length === 0
  }

  get unreached(): readonly string[] {
    return this.#topic.context.unreached.value
  }

  add(subscriber: Subscriber<RetainedUpdate>): void {
    const reader = {
      subscriber,
      asyncContext: currentContext(),
      pending: new Map(),
      told: undefined,
    }
    this.#readers.add(reader)
    this.#queue([reader])
    subscriber.add(() => {
      this.#readers.delete(reader)
      this.#idle.delete(reader)
      if (!this.isOpen) this.#stop()
    })
  }

  changed(subject: string, last: Entry | undefined, cause: Cause): void {
    const change = this.#changeOf(subject, last, cause)
    const wasThere = this.values.has(subject)
    this.#setRejected(subject, change.type === 'remove' && change.reason === 'rejected')
    if (change.type === 'set') this.values.set(subject, change.value)
    else if (!this.values.delete(subject)) return
    for (const { pending, told } of this.#readers) {
      if (told === undefined) continue
      const isKnown = pending.get(subject)?.isKnown ?? wasThere
      if (isKnown || change.type === 'set') pending.set(subject, { change, isKnown })
      else pending.delete(subject)
    }
    this.refresh()
  }

  refresh(): void {
    if (this.#idle.size === 0) return
    this.#queue([...this.#idle])
    this.#idle.clear()
  }

  #setRejected(subject: string, isRejected: boolean): void {
    if (isRejected === this.rejected.has(subject)) return
    if (isRejected) this.rejected.add(subject)
    else this.rejected.delete(subject)
    this.#rejections++
    this.refresh()
  }

  #changeOf(subject: string, last: Entry | undefined, cause: Cause): RetainedChange {
    if (last === undefined || last.isTombstone)
      return { type: 'remove', subject, reason: cause === 'added' ? 'cleared' : cause }
    const { context } = this.#topic
    const msg = valueIn(fieldsOf(context.flow.mesh.codec, last.cell))
    const decoded = this.#decode(msg)
    if ('value' in decoded) return { type: 'set', subject, value: decoded.value }
    const { pid, incarnation } = last
    const envelope = { pid, incarnation, msgId: context.flow.listeners.countHeard(), subject, msg }
    const error = (thrown: unknown): void =>
      [...this.#readers].forEach(({ subscriber }) => subscriber.error(thrown))
    context.later(
      () => this.isOpen && emitOrFail({ error }, this.#onRejected, { envelope, ...decoded }),
    )
    return { type: 'remove', subject, reason: 'rejected' }
  }

  #queue(readers: readonly Reader[]): void {
    const { context } = this.#topic
    context.later(() => context.soon(readers, (reader) => this.#update(reader)))
  }

  #update(reader: Reader): void {
    const { subscriber, asyncContext, pending, told } = reader
    if (subscriber.closed) return
    this.#idle.add(reader)
    const waitingFor = this.#topic.waitingFor(this.#pattern)
    const { values, rejected, unreached } = this
    const unknown = `${waitingFor} ${unreached} ${this.#rejections}`
    if (waitingFor === undefined || (pending.size === 0 && told === unknown)) return
    const changes: RetainedChange[] =
      told === undefined
        ? Array.from(values, ([subject, value]) => ({ type: 'set', subject, value }))
        : Array.from(pending.values(), ({ change }) => change)
    pending.clear()
    reader.told = unknown
    const complete = waitingFor.length === 0
    const update = { values, changes, rejected, complete, waitingFor, unreached }
    asyncContext.runInAsyncScope(() => subscriber.next(update))
  }
}
