/**
 * The rule for `await`: it never starts a call. It waits for a durable change that has begun, and
 * warns of a call that nobody subscribes to.
 *
 * A `then` that ran the call would also run each call that an async function merely returns, and
 * hand its caller a value in place of the Observable. So `then` is a getter that stays undefined. A
 * promise reads it from each value, which tells us that the call has been awaited or returned.
 * Whoever has got it then has until the next turn of the event loop to subscribe.
 */
import {
  Observable,
  type Operator,
  type OperatorFunction,
  type Subscription,
  lastValueFrom,
} from 'rxjs'
import { runTask } from '../ports/environment.ts'
import { simulation } from '../ports/stand-ins.ts'
import { systemEnvironment } from './system.ts'

const PAGE = 'docs/how-to/async-code.md'
/** Each of them holds a stack, and in a simulation no turn of the event loop clears them. */
const SUSPECTS_MAX = 100

/** The names of the calls that have caused their warning. */
export const warnedCalls: Set<string> = new Set()
/** The calls and operators that were awaited and have not been used since. */
const suspects = new Map<object, { readonly name: string; readonly site: Error }>()
/** What `await` gives for a durable change. */
const durableResults = new WeakSet<object>()
let isCheckScheduled = false

/** Its fields are not private, so that it works behind a proxy, as other Observables do. */
class MarkedCall<T> extends Observable<T> {
  readonly callName: string
  readonly inner: Observable<T>
  /** The durable change that this is, or is piped from. */
  readonly change: Observable<unknown> | undefined
  /** Whether the library subscribes to it too, so that earlier subscribers prove nothing. */
  isShared = false
  isSubscribed = false

  constructor(name: string, inner: Observable<T>, change?: Observable<unknown>) {
    super()
    this.callName = name
    // RxJS follows `source` if its own `subscribe` is applied to this.
    this.inner = this.source = inner
    this.change = change
  }

  get then(): unknown {
    // An application may have made all Observables awaitable.
    const inherited: unknown = Reflect.get(Observable.prototype, 'then', this)
    if (inherited !== undefined) return inherited
    if (this.change !== undefined) return thenOfChange(this, this.change)
    if (this.isShared || !this.isSubscribed) suspect(this, this.callName)
    return undefined
  }

  set then(value: unknown) {
    const field = { value, writable: true, enumerable: true, configurable: true }
    Object.defineProperty(this, 'then', field)
  }

  /** Goes straight to the call: a subscription of its own would cost a tenth of a local read. */
  override subscribe(next?: unknown, error?: unknown, complete?: unknown): Subscription {
    this.isSubscribed = true
    if (suspects.size > 0) suspects.delete(this)
    return this.inner.subscribe(next as never, error as never, complete as never)
  }

  /** Keeps the mark of an operator such as `quorum` in the pipe of an unmarked source. */
  override lift<R>(operator?: Operator<T, R>): Observable<R> {
    return new MarkedCall(this.callName, super.lift(operator), this.change)
  }

  override pipe(...operators: OperatorFunction<never, unknown>[]): Observable<never> {
    const piped = super.pipe(...(operators as [])) as Observable<never>
    // A Subject or a ConnectableObservable must keep its class.
    if (piped?.constructor !== Observable) return piped
    return new MarkedCall(this.callName, piped, this.change)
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
    suspects.delete(apply)
    return marked(name, operator(source))
  }
  return Object.defineProperty(apply, 'then', { get: () => suspect(apply, name) })
}

/** Marks a change whose write has begun. `await` waits for it, and still gives an Observable. */
export function markedChange<T>(change: Observable<T>): Observable<T> {
  return new MarkedCall('the pipe of a durable change', change, change)
}

/** Returns a call without its mark, for the library's own use. */
export function unmarked<T>(call: Observable<T>): Observable<T> {
  return call instanceof MarkedCall ? (call.inner as Observable<T>) : call
}

/** Returns whether a value is what `await` gives for a durable change. */
export function isDurableResult(value: object): boolean {
  return durableResults.has(value)
}

/** Withdraws the warning about a value whose mistake is reported otherwise. */
export function excuse(value: object): void {
  if (value instanceof MarkedCall) value.isSubscribed = true
  suspects.delete(value)
}

/** Warns of the calls that were awaited and still have no subscriber. */
export function warnOfAwaitedCalls(warn = systemEnvironment.warn): void {
  for (const [call, { name, site }] of suspects) {
    if (!warnedCalls.has(name)) warn?.(warningOf(name, typeof call === 'function', site))
    warnedCalls.add(name)
  }
  suspects.clear()
}

function thenOfChange<T>(
  call: MarkedCall<T>,
  change: Observable<unknown>,
): PromiseLike<Observable<T>>['then'] {
  // The operators of a pipe still run only for a subscriber.
  const mayBeDropped = call.inner !== change && !call.isSubscribed
  const site = mayBeDropped ? new Error('awaited') : undefined
  const result = mayBeDropped ? new MarkedCall(call.callName, call.inner) : call.inner
  durableResults.add(result)
  const onDurable = (): Observable<T> => {
    if (mayBeDropped) suspect(result, call.callName, site)
    return result
  }
  return (onValue, onError) => lastValueFrom(change).then(onDurable).then(onValue, onError)
}

function suspect(call: object, name: string, site?: Error): undefined {
  if (warnedCalls.has(name) || suspects.has(call)) return
  const isSimulated = simulation.standIns !== undefined
  if (isSimulated && suspects.size >= SUSPECTS_MAX) return
  suspects.set(call, { name, site: site ?? new Error('awaited') })
  // A simulation refuses real timers.
  if (isCheckScheduled || isSimulated) return
  isCheckScheduled = true
  process.once('exit', warnAtExit)
  runTask(systemEnvironment, () => {
    isCheckScheduled = false
    process.off('exit', warnAtExit)
    warnOfAwaitedCalls()
  })
}

/** `emitWarning` needs another tick, which `process.exit` does not allow. */
function warnAtExit(): void {
  warnOfAwaitedCalls((message) => {
    process.emit('warning', Object.assign(new Error(message), { name: 'ClusterWarning' }))
  })
}

function warningOf(name: string, isOperator: boolean, site: Error): string {
  const problem = isOperator
    ? 'but it is an operator, so it has done nothing: use it in pipe(…), and subscribe'
    : 'but nobody has subscribed to it, so it has not run: use firstValueFrom(…) or subscribe()'
  return `${name} was awaited or returned from an async function, ${problem}. See ${PAGE}${callerOf(site)}`
}

/** Returns the application's frames below the getter, or nothing if a promise has read `then` by itself. */
function callerOf({ stack }: Error): string {
  // After the message come the function that has made the error, and the getter.
  const frames = `${stack}`.split('\n').slice(3)
  const below = frames.filter((frame) => /:\d+/.test(frame) && !/[( ]node:/.test(frame))
  const own = below.filter((frame) => !frame.includes('node_modules'))
  return ['', ...(own.length > 0 ? own : below).slice(0, 3)].join('\n')
}
