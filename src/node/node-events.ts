/** The stream of a node's events, and the reporting of errors that must not go unnoticed. */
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

/**
 * An event whose `error` is thrown to the caller if the application does not subscribe to events.
 */
type ErrorEvent = Extract<NodeEvent, { readonly type: 'peers-refused' | 'outbox-error' }>

/**
 * A node's event stream. Internal code such as the recorder subscribes directly, and the
 * application subscribes to `published`.
 */
export class NodeEvents extends OrderedSubject<NodeEvent> {
  /** Event counters for the metrics. They include events that the rate limit suppresses. */
  readonly tallies: Tallies
  readonly errors: ErrorReports
  readonly #node: { readonly pid: Pid }
  readonly #limit: EventLimit
  #listeners = 0

  /**
   * @param node identifies the node on the diagnostics channels `rx-cluster:link` and
   *   `rx-cluster:event`
   */
  constructor(node: { readonly pid: Pid }, environment: Environment) {
    super()
    const monotonicMs = (): number => environment.monotonicMs()
    this.errors = new ErrorReports(environment)
    this.tallies = new Tallies(monotonicMs)
    this.#node = node
    this.#limit = new EventLimit(monotonicMs)
  }

  /** The stream that the application sees as `node.events`. */
  readonly published = new Observable<NodeEvent>((subscriber) => {
    this.#listeners++
    subscriber.add(() => this.#listeners--)
    return this.subscribe(subscriber)
  }).pipe(inSubscriberContext)

  /** Whether the application is subscribed to the events. Internal subscribers are ignored. */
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
   * Emits an event that carries an error. Also prints a warning unless a logger is attached,
   * because the subscribers may only be watching for other events.
   *
   * @throws the event's error, if the node is open and the application does not subscribe to events
   */
  report(event: ErrorEvent): void {
    const { isObserved } = this
    this.next(event)
    const { type, error } = event
    if (!isObserved && !this.isStopped) throw error
    // Skip the warning if a logger has the error. After close, skip it for a `ClusterError`,
    // because closing the node makes its pending calls fail.
    if (this.isStopped ? isClusterError(error) : this.errors.isLogged) return
    const what = type === 'outbox-error' ? STREAM_ENDED : 'refused a change of its peers'
    const message = `node ${this.#node.pid} ${what}: ${describeThrown(error)}`
    this.errors.warnOnce(`${type} ${messageOf(error)} ${throwSiteOf(error)}`, message)
  }
}
