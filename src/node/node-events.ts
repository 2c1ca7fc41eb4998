/**
 * Emits the events of a node; `report` throws the error of an event that the application does not
 * subscribe to.
 */
import { Observable } from 'rxjs'
import { EventLimit, isBounded } from './event-limit.ts'
import type { NodeEvent } from '../common/model/node-event.ts'
import { publishEvent } from '../common/ports/diagnostics.ts'
import { Tallies } from '../common/ports/tallies.ts'
import { OrderedSubject } from './subjects/ordered-subject.ts'
import { inSubscriberContext } from '../common/ports/subscriber-context.ts'

/** An event that carries an error which the caller can handle, too. */
type ErrorEvent = Extract<NodeEvent, { readonly type: 'peers-refused' | 'outbox-error' }>

/** The recorder subscribes to it directly, the application to `published`. */
export class NodeEvents extends OrderedSubject<NodeEvent> {
  /** They count the events too that the limit suppresses. */
  readonly tallies: Tallies
  readonly #node: object
  readonly #limit: EventLimit
  #listeners = 0

  /** @param node stands in the messages of `rx-cluster:link` and `rx-cluster:event` */
  constructor(node: object, monotonicMs: () => number) {
    super()
    this.tallies = new Tallies(monotonicMs)
    this.#node = node
    this.#limit = new EventLimit(monotonicMs)
  }

  /** The events for the application. */
  readonly published = new Observable<NodeEvent>((subscriber) => {
    this.#listeners++
    subscriber.add(() => this.#listeners--)
    return this.subscribe(subscriber)
  }).pipe(inSubscriberContext)

  /** Whether the application subscribes to them. */
  get isObserved(): boolean {
    return this.#listeners > 0
  }

  override next(event: NodeEvent): void {
    this.tallies.onEvent(event)
    const emitted = isBounded(event) ? this.#limit.admit(event) : event
    if (emitted === undefined) return
    publishEvent(this.#node, emitted)
    super.next(emitted)
  }

  /**
   * Emits an event whose error is thrown where no application would see it.
   *
   * @throws the error of the event where the application does not listen
   */
  report(event: ErrorEvent): void {
    const { isObserved } = this
    this.next(event)
    if (!isObserved && !this.isStopped) throw event.error
  }
}
