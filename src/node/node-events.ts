/** Emits the events of a node; `report` makes sure that the error of an event is seen. */
import { Observable } from 'rxjs'
import { EventLimit, isBounded } from './event-limit.ts'
import type { NodeEvent } from '../common/model/node-event.ts'
import { publishEvent } from '../common/runtime/diagnostics.ts'
import { Tallies } from '../common/ports/facilities/tallies.ts'
import { OrderedSubject } from './subjects/ordered-subject.ts'
import { inSubscriberContext } from '../common/runtime/subscriber-context.ts'
import {
  ErrorReports,
  describeThrown,
  throwSiteOf,
} from '../common/ports/facilities/error-reports.ts'
import { messageOf } from '../common/base/thrown-text.ts'
import { isClusterError } from '../common/model/cluster-error.ts'
import type { Pid } from '../common/model/pid.ts'
import type { Environment } from '../common/ports/environment.ts'

const STREAM_ENDED = 'has lost a stream that feeds its outbox'

/** An event that carries an error which the caller can handle, too. */
type ErrorEvent = Extract<NodeEvent, { readonly type: 'peers-refused' | 'outbox-error' }>

/** The recorder subscribes to it directly, the application to `published`. */
export class NodeEvents extends OrderedSubject<NodeEvent> {
  /** They count the events too that the limit suppresses. */
  readonly tallies: Tallies
  readonly errors: ErrorReports
  readonly #node: { readonly pid: Pid }
  readonly #limit: EventLimit
  #listeners = 0

  /** @param node stands in the messages of `rx-cluster:link` and `rx-cluster:event` */
  constructor(node: { readonly pid: Pid }, environment: Environment) {
    super()
    const monotonicMs = (): number => environment.monotonicMs()
    this.errors = new ErrorReports(environment)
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
   * Emits an event with an error. A subscriber may be waiting for other events, so the error also
   * becomes a warning, unless a log has it.
   *
   * @throws the error of the event where the application does not listen
   */
  report(event: ErrorEvent): void {
    const { isObserved } = this
    this.next(event)
    const { type, error } = event
    if (!isObserved && !this.isStopped) throw error
    // The end of a node fails the calls of its streams.
    if (this.isStopped ? isClusterError(error) : this.errors.isLogged) return
    const what = type === 'outbox-error' ? STREAM_ENDED : 'refused a change of its peers'
    const message = `node ${this.#node.pid} ${what}: ${describeThrown(error)}`
    this.errors.warnOnce(`${type} ${messageOf(error)} ${throwSiteOf(error)}`, message)
  }
}
