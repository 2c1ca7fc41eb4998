/**
 * Detects the mistake of awaiting one of the library's Observables (a *call*) instead of
 * subscribing to it. `await` does not start a call, unless `awaitable` has wrapped it. It does wait
 * for a durable change that has already begun.
 *
 * A `then` method that ran the call would also run each call that an async function merely returns,
 * and give its caller a value instead of the Observable. So a call has no `then`, but is *marked*:
 * it detects reads of that property. A promise reads `then` from every value that it resolves with,
 * which shows that the call was awaited or returned. If nobody then subscribes within 5 s, a
 * warning is printed.
 */
import {
  Observable,
  type Operator,
  type OperatorFunction,
  type Subscription,
  lastValueFrom,
} from 'rxjs'
import { excuseCall, siteOfRead, suspectCall } from './unused-calls.ts'

/** The Observables that resulted from awaiting a durable change. */
const durableResults = new WeakSet<object>()
const { lift, pipe } = Observable.prototype

/**
 * An Observable that detects when it is awaited without being subscribed to. Its fields are not
 * `#private`, so that it works behind a proxy, as other Observables do.
 */
class MarkedCall<T> extends Observable<T> {
  /**
   * The wrapped Observable. RxJS reads this field if `Observable.prototype.subscribe` is called on
   * this object directly.
   */
  override readonly source: Observable<T>
  readonly callName: string
  /**
   * Whether the library also subscribes to this Observable, so that `isSubscribed` says nothing
   * about the application.
   */
  isShared = false
  isSubscribed = false

  constructor(name: string, source: Observable<T>) {
    super()
    this.callName = name
    this.source = source
  }

  /**
   * Subscribes directly to the source, because an extra subscription would add a tenth to the cost
   * of a local store read.
   */
  override subscribe(next?: unknown, error?: unknown, complete?: unknown): Subscription {
    excuse(this)
    return this.source.subscribe(next as never, error as never, complete as never)
  }

  /**
   * Keeps derived Observables marked. This covers an operator such as `quorum` in the `pipe` of an
   * unmarked source.
   */
  override lift<R>(operator?: Operator<T, R>): Observable<R> {
    return this.withSource(lift.call(this, operator) as Observable<R>)
  }

  override pipe(...operators: OperatorFunction<never, unknown>[]): Observable<never> {
    const piped = Reflect.apply(pipe, this, operators) as Observable<never>
    // Mark only a plain Observable, because a Subject or a `ConnectableObservable` must keep its
    // class.
    return piped?.constructor === Observable ? this.withSource(piped) : piped
  }

  protected withSource<R>(source: Observable<R>): Observable<R> {
    return new MarkedCall(this.callName, source)
  }
}

/** Creates a prototype that has no `then`, but calls `onRead` whenever that property is read. */
function noticingThen<T>(parent: object, onRead: (reader: T) => void): object {
  return new Proxy(Object.create(parent) as object, {
    get(target, key, receiver: T): unknown {
      const inherited: unknown = Reflect.get(target, key, receiver)
      // Ignore an inherited `then`, because an application may have made all Observables awaitable.
      if (key === 'then' && inherited === undefined) onRead(receiver)
      return inherited
    },
  })
}

Object.setPrototypeOf(
  MarkedCall.prototype,
  noticingThen(Observable.prototype, (call: MarkedCall<unknown>) => {
    if (call.isShared || !call.isSubscribed) suspectCall(call, call.callName)
  }),
)
const MARKED_OPERATOR = noticingThen(Function.prototype, (operator: { callName: string }) =>
  suspectCall(operator, operator.callName),
)

/**
 * The Observable of a change to a durable state or log, or a pipe of one. Awaiting it waits for the
 * write.
 */
class MarkedChange<T> extends MarkedCall<T> {
  readonly change: Observable<unknown>

  constructor(source: Observable<T>, change: Observable<unknown>) {
    super('the pipe of a durable change', source)
    this.change = change
  }

  get then(): unknown {
    return Reflect.get(Observable.prototype, 'then', this) ?? thenOfChange(this)
  }

  set then(value: unknown) {
    const field = { value, writable: true, enumerable: true, configurable: true }
    Object.defineProperty(this, 'then', field)
  }

  protected override withSource<R>(source: Observable<R>): Observable<R> {
    return new MarkedChange(source, this.change)
  }
}

/**
 * Wraps the result of a public function that has an effect or a single result, so that awaiting it
 * without subscribing causes a warning.
 */
export function marked<T>(name: string, source: Observable<T>): Observable<T> {
  return new MarkedCall(name, unmarked(source))
}

/** Like `marked`, but for a property with a single result, such as `node.closed`. */
export function markedProperty<T>(name: string, source: Observable<T>): Observable<T> {
  return Object.assign(new MarkedCall(name, source), { isShared: true })
}

/** Like `marked`, but for the result of `deliver`, whose `msgId` is kept. */
export function markedReceipts<R extends Observable<unknown> & { readonly msgId?: unknown }>(
  receipts: R,
): R {
  const call: Observable<unknown> & { msgId?: unknown } = marked('deliver', receipts)
  if (receipts.msgId !== undefined) call.msgId = receipts.msgId
  return call as R
}

/**
 * Applies `marked` to an operator's results. The operator function itself also warns if it is
 * awaited by mistake.
 */
export function markedOperator<T, R>(
  name: string,
  operator: OperatorFunction<T, R>,
): OperatorFunction<T, R> {
  const apply: OperatorFunction<T, R> = (source) => {
    excuseCall(apply)
    return marked(name, operator(source))
  }
  return Object.setPrototypeOf(
    Object.assign(apply, { callName: name }),
    MARKED_OPERATOR,
  ) as typeof apply
}

/**
 * Wraps a durable change whose write has begun, so that `await` waits for the write. The result of
 * `await` is still an Observable.
 */
export function markedChange<T>(change: Observable<T>): Observable<T> {
  return new MarkedChange(change, change)
}

/** Removes the wrapper that `marked` has added, for the library's own use. */
export function unmarked<T>(call: Observable<T>): Observable<T> {
  return call instanceof MarkedCall ? (call.source as Observable<T>) : call
}

/** Returns whether a value is the result of awaiting a durable change. */
export function isDurableResult(value: object): boolean {
  return durableResults.has(value)
}

/**
 * Cancels the pending "awaited but never subscribed" warning for a value that has been used, or
 * whose misuse is reported in another way.
 */
export function excuse(value: object): void {
  try {
    if (value instanceof MarkedCall) value.isSubscribed = true
  } catch {
    // Ignore the error from a frozen object, because the call works without the flag.
  }
  excuseCall(value)
}

function thenOfChange<T>(call: MarkedChange<T>): PromiseLike<Observable<T>>['then'] {
  const { callName, change, source } = call
  // Warn if the result of a `pipe` is never subscribed to, because its operators do not run on
  // `await`.
  const mayBeDropped = source !== change && !call.isSubscribed
  const site = mayBeDropped ? siteOfRead(2) : undefined
  const result = mayBeDropped ? new MarkedCall(callName, source) : source
  durableResults.add(result)
  const onDurable = (): Observable<T> => {
    if (mayBeDropped) suspectCall(result, callName, site)
    return result
  }
  return (onValue, onError) => lastValueFrom(change).then(onDurable).then(onValue, onError)
}
