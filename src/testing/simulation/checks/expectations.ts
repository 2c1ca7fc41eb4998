/** Expectations of a test: what nodes receive and emit, as marbles. */
import type { Observable } from 'rxjs'
import type { ClusterNode } from '../../../node/cluster-node.ts'
import type { OutgoingEnvelope } from '../../../common/model/envelope.ts'
import type { Pid } from '../../../common/model/pid.ts'

/** An expectation about one lane of one node. Recording starts when the expectation is created. */
export interface Expectation {
  /**
   * Sets the expected marbles. `simulate` compares them after `body` has returned and the time that
   * the marbles cover has passed. Later values only cause a hint.
   *
   * ```ts
   * world.expectInbox(2).toBe('--a 500ms (bc)|', { a: 'hi', b: { term: 1 }, c: [] })
   * ```
   *
   * @param marbles `-`, letters and digits take one frame each; `(ab)` is one moment, and takes as many
   *   frames as it has characters; ` 500ms ` and ` 2s ` let time pass; `|` means that the node
   *   closes
   * @param values the value of each character, compared deeply; it may contain matchers such as
   *   `expect.any(Number)`. Default: the character itself
   * @throws DrawingError immediately if the marbles cannot be parsed; SimulationError
   *   (`CHECK_FAILED`) at the end if the events differ, showing both diagrams
   */
  toBe(marbles: string, values?: Readonly<Record<string, unknown>> | readonly unknown[]): void
}

/**
 * Methods that use marbles to describe what nodes should receive or send. Each frame lasts
 * `frameMs`.
 */
export interface Expectations {
  /**
   * Expects messages in a node's inbox.
   *
   * @param from only include messages from this sender; default: all senders
   * @param channel use this channel's inbox; default: the node's own inbox
   */
  expectInbox(pid: Pid, from?: Pid, channel?: string): Expectation
  /**
   * Expects the values that a node's protocol emits. To expect its completion, use
   * `expectObservable`.
   *
   * To expect its error, call the protocol inside `expectObservable`, with a folder as its disk and
   * a `cold` as its commands.
   */
  expectOutput(pid: Pid): Expectation
  /**
   * Expects changes to a node's links, such as `{ 2: 'up' }`. Changes within one frame form one
   * value.
   */
  expectLinks(pid: Pid): Expectation
  /**
   * Expects a node's dead letters, such as `{ to: 2, reason: 'expired', outcome: 'not-delivered'
   * }`.
   */
  expectDead(pid: Pid): Expectation
  /**
   * Sends marbles through a node's outbox, starting now.
   *
   * Here and in `commands`, any character with a value is a mark, and a final `|` is ignored.
   *
   * @param values the envelope for each letter; default: a broadcast of the letter itself
   * @throws DrawingError if the marbles cannot be parsed; ClusterError `INVALID_ARGUMENT` if a
   *   value is not an envelope or its letter is not in the marbles
   */
  sends(pid: Pid, marbles: string, values?: Readonly<Record<string, OutgoingEnvelope>>): void
  /**
   * Gives commands to a node's protocol, as its third argument, starting now. A command waits while
   * the process is paused, and is lost while it is down or the protocol is not subscribed.
   *
   *     world.commands(1, '10ms a', { a: { name: 'propose', args: 'tea' } })
   *
   * @param values the command for each character. Default: each letter stands for itself
   * @throws DrawingError if the marbles cannot be parsed; ClusterError `INVALID_ARGUMENT` if
   *   `values` lacks one of their characters
   */
  commands(
    pid: Pid,
    marbles: string,
    values?: Readonly<Record<string, unknown>> | readonly unknown[],
  ): void
  /**
   * Subscribes to an Observable as one of the processes, and expects what it emits. The first frame
   * begins now.
   *
   *     world.expectObservable(1, (node) => priceOf(node, 'gold')).toBe('--(a|)', { a: 4 })
   *
   * @param source an Observable, or a function that is called at the subscription
   * @param subscription when to subscribe and unsubscribe, such as `'-^---!'`. Default: `'^'`
   */
  expectObservable(
    pid: Pid,
    source: Observable<unknown> | ((node: ClusterNode) => Observable<unknown>),
    subscription?: string,
  ): ObservableExpectation
  /**
   * Returns an Observable that plays marbles for each subscriber, on the clock of its process.
   *
   * @param values the value of each character. Default: the character itself
   * @param error what `#` stands for. Default: `'error'`, as in RxJS
   */
  cold<T = string>(
    marbles: string,
    values?: Readonly<Record<string, T>> | readonly T[],
    error?: unknown,
  ): ColdObservable<T>
  /**
   * Expects the subscriptions to an Observable of `cold`, on any node. Frames count from the latest
   * call of `expectObservable`, or else from now.
   */
  expectSubscriptions(
    subscriptions: ColdObservable<unknown>['subscriptions'],
  ): SubscriptionsExpectation
}

/** An expectation about all that one Observable emits. */
export interface ObservableExpectation {
  /**
   * Sets the expected marbles, which are compared at the end of the simulation. As in RxJS, they
   * must show everything: if they have no end, nothing may follow for at least 10 s.
   *
   * @param marbles as in RxJS: `|` is completion, and `#` an error
   * @param values the value of each character, compared deeply; it may contain matchers such as
   *   `expect.any(Number)`. Default: the character itself
   * @param error the error, or some of its fields, such as `{ code: 'NOT_SERVED' }`. Default: any
   */
  toBe(
    marbles: string,
    values?: Readonly<Record<string, unknown>> | readonly unknown[],
    error?: unknown,
  ): void
}

/** An expectation about the subscriptions to an Observable of `cold`. */
export interface SubscriptionsExpectation {
  /** @param marbles one string such as `'--^--!'` for each subscription, in their order */
  toBe(marbles: string | readonly string[]): void
}

/** The result of `cold`. */
export interface ColdObservable<T> extends Observable<T> {
  /**
   * The subscription times, in milliseconds since the start. `unsubscribedMs` is Infinity while a
   * subscription is open.
   */
  readonly subscriptions: readonly {
    readonly subscribedMs: number
    readonly unsubscribedMs: number
  }[]
}
