/**
 * The rule for `await`: it never starts a call. It waits for a durable change that has begun, and
 * warns of a call that nobody subscribes to.
 *
 * A `then` that ran the call would also run each call that an async function merely returns, and
 * hand its caller a value in place of the Observable. So a call has no `then`, and only notices who
 * reads it. A promise reads it from each value, which tells us that the call has been awaited or
 * returned. Whoever has got it then has 5 s to subscribe.
 */
import {
  Observable,
  type Operator,
  type OperatorFunction,
  type Subscription,
  lastValueFrom,
} from 'rxjs'
import { excuseCall, siteOfRead, suspectCall } from './unused-calls.ts'

/** What `await` gives for a durable change. */
const durableResults = new WeakSet<object>()
const { lift, pipe } = Observable.prototype

/** Its fields are not private, so that it works behind a proxy, as other Observables do. */
class MarkedCall<T> extends Observable<T> {
  /** RxJS follows it if its own `subscribe` is applied to this. */
  override readonly source: Observable<T>
  readonly callName: string
  /** Whether the library subscribes to it too, so that earlier subscribers prove nothing. */
  isShared = false
  isSubscribed = false

  constructor(name: string, source: Observable<T>) {
    super()
    this.callName = name
    this.source = source
  }

  /** Goes straight to the call: a subscription of its own would cost a tenth of a local read. */
  override subscribe(next?: unknown, error?: unknown, complete?: unknown): Subscription {
    excuse(this)
    return this.source.subscribe(next as never, error as never, complete as never)
  }

  /** Keeps the mark of an operator such as `quorum` in the pipe of an unmarked source. */
  override lift<R>(operator?: Operator<T, R>): Observable<R> {
    return this.withSource(lift.call(this, operator) as Observable<R>)
  }

  override pipe(...operators: OperatorFunction<never, unknown>[]): Observable<never> {
    const piped = Reflect.apply(pipe, this, operators) as Observable<never>
    // A Subject or a ConnectableObservable must keep its class.
    return piped?.constructor === Observable ? this.withSource(piped) : piped
  }

  protected withSource<R>(source: Observable<R>): Observable<R> {
    return new MarkedCall(this.callName, source)
  }
}

/** Returns a prototype without a `then` of its own, which notices each read of one. */
function noticingThen<T>(parent: object, onRead: (reader: T) => void): object {
  return new Proxy(Object.create(parent) as object, {
    get(target, key, receiver: T): unknown {
      const inherited: unknown = Reflect.get(target, key, receiver)
      // An application may have made all Observables awaitable.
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

/** A durable change, or what is piped from one. */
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

/** Marks the result of a public call that has an effect or a single result. */
export function marked<T>(name: string, source: Observable<T>): Observable<T> {
  return new MarkedCall(name, unmarked(source))
}

/** Marks a property with a single result, such as `node.closed`. */
export function markedProperty<T>(name: string, source: Observable<T>): Observable<T> {
  return Object.assign(new MarkedCall(name, source), { isShared: true })
}

/** Marks the result of `deliver`. */
export function markedReceipts<R extends Observable<unknown> & { readonly msgId?: unknown }>(
  receipts: R,
): R {
  const call: Observable<unknown> & { msgId?: unknown } = marked('deliver', receipts)
  if (receipts.msgId !== undefined) call.msgId = receipts.msgId
  return call as R
}

/** Marks an operator's results, and the operator itself, which may be mistaken for a call. */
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

/** Marks a change whose write has begun. `await` waits for it, and still gives an Observable. */
export function markedChange<T>(change: Observable<T>): Observable<T> {
  return new MarkedChange(change, change)
}

/** Returns a call without its mark, for the library's own use. */
export function unmarked<T>(call: Observable<T>): Observable<T> {
  return call instanceof MarkedCall ? (call.source as Observable<T>) : call
}

/** Returns whether a value is what `await` gives for a durable change. */
export function isDurableResult(value: object): boolean {
  return durableResults.has(value)
}

/** Withdraws the warning about a value that is used, or whose mistake is reported otherwise. */
export function excuse(value: object): void {
  try {
    if (value instanceof MarkedCall) value.isSubscribed = true
  } catch {
    // A frozen call runs all the same.
  }
  excuseCall(value)
}

function thenOfChange<T>(call: MarkedChange<T>): PromiseLike<Observable<T>>['then'] {
  const { callName, change, source } = call
  // The operators of a pipe still run only for a subscriber.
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
