/** Keeps `repeat` and `retry` on a closed node from overflowing the stack, or looping for ever. */
import { Observable, type Subscriber } from 'rxjs'
import { type Environment, runTask } from '../ports/environment.ts'
import type { LateEnds } from '../ports/late-ends.ts'

/**
 * The stack depth is checked once per this many subscriptions. Each nested subscription adds at
 * least two frames.
 */
const PROBE_EVERY = 100
/**
 * The most subscriptions to a closed node that are ended in one task. This catches a loop through
 * promises, whose stack never gets deep.
 */
const PER_TASK_MAX = 1_000
/**
 * A resubscription loop is considered endless once it exceeds both this many subscriptions and this
 * many deferred rounds.
 */
const [SUBSCRIPTIONS_MAX, ROUNDS_MIN] = [20_000, 4]
const ENDLESS_ROUND_MS = 500

/**
 * Breaks up resubscription loops on a closed node. Its streams end at once, so `repeat` would
 * resubscribe recursively. Such a loop is continued in later tasks, and finally at a slow rate that
 * does not keep the process alive.
 */
export class LateSubscriptions implements LateEnds {
  isClosed = false
  readonly #environment: Environment
  readonly #pid: number
  #waiting: (() => void)[] = []
  #inTask = 0
  /**
   * Whether the call stack was found to be too deep. It is reset in a microtask, when the stack has
   * unwound.
   */
  #isDeep = false
  /**
   * The subscriptions and the deferred rounds of the current loop. Both are reset when nothing is
   * waiting.
   */
  #subscriptions = 0
  #rounds = 0
  #hasWarned = false

  constructor(environment: Environment, pid: number) {
    this.#environment = environment
    this.#pid = pid
  }

  end(work: () => void): void {
    const environment = this.#environment
    if (this.#inTask++ === 0) runTask(environment, this.#onTask)
    if (this.#rounds > 0) this.#subscriptions++
    if (!this.#isDeep && this.#inTask % PROBE_EVERY === 0 && isStackDeep()) {
      this.#isDeep = true
      environment.microtask(() => (this.#isDeep = false))
    }
    if (!this.#isDeep && this.#inTask <= PER_TASK_MAX) work()
    else if (this.#waiting.push(work) === 1) this.#scheduleRound()
  }

  subscribe<T>(source: Pick<Observable<T>, 'subscribe'>, subscriber: Subscriber<T>): void {
    this.end(() => subscriber.closed || subscriber.add(source.subscribe(subscriber)))
  }

  adopt(...sources: readonly Observable<unknown>[]): void {
    for (const source of sources) {
      if (Object.hasOwn(source, 'subscribe')) continue
      const original = { subscribe: source.subscribe.bind(source) }
      const guarded = new Observable((subscriber) => this.subscribe(original, subscriber))
      source.subscribe = guarded.subscribe.bind(guarded)
    }
  }

  readonly #onTask = (): void => {
    this.#inTask = 0
    if (this.#waiting.length === 0) this.#subscriptions = this.#rounds = 0
  }

  #scheduleRound(): void {
    const environment = this.#environment
    const isEndless = ++this.#rounds > ROUNDS_MIN && this.#subscriptions > SUBSCRIPTIONS_MAX
    if (isEndless) environment.idleTimer?.(this.#round, ENDLESS_ROUND_MS)
    else runTask(environment, this.#round)
    if (this.#hasWarned || this.#rounds < 2) return
    this.#hasWarned = true
    const advice = 'use retryBackoff instead of retry, or end the loop with takeUntil(node.closing)'
    environment.warn?.(
      `node ${this.#pid} is closed, but new calls are still being made on it: ${advice}`,
    )
  }

  readonly #round = (): void => {
    for (const work of this.#waiting.splice(0)) work()
  }
}

/**
 * An operator that prevents resubscription loops on a stream which, once it has ended, ends at once
 * for every new subscriber.
 */
export interface LateGuard {
  <T>(source: Observable<T>): Observable<T>
  /** Subscribes with the same protection, without allocating another Observable. */
  subscribe<T>(source: Observable<T>, subscriber: Subscriber<T>): void
}

/**
 * Creates a `LateGuard`.
 * @param late undefined if `servicesOf` finds no node for the mailbox, which then gets no
 *   protection
 * @param hasEnded returns whether the stream has ended for good
 */
export function lateGuard(late: LateEnds | undefined, hasEnded: () => boolean): LateGuard {
  const subscribe = <T>(source: Observable<T>, subscriber: Subscriber<T>): void => {
    if (late !== undefined && hasEnded()) late.subscribe(source, subscriber)
    else subscriber.add(source.subscribe(subscriber))
  }
  const guard = <T>(source: Observable<T>): Observable<T> =>
    late === undefined ? source : new Observable((subscriber) => subscribe(source, subscriber))
  return Object.assign(guard, { subscribe })
}

function isStackDeep(): boolean {
  const { stackTraceLimit } = Error
  Reflect.set(Error, 'stackTraceLimit', 2 * PROBE_EVERY)
  const { stack } = new Error('probe') as { stack?: unknown }
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
  return typeof stack !== 'string' || stack.split('\n').length > 1.5 * PROBE_EVERY
}
