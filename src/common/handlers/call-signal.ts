/**
 * Implements the `signal` option of a call. Any signal cancels the call, and a handler's signal
 * also caps the call's timeout at the handler's deadline.
 */
import { Observable, type ObservableInput, defer, share, takeUntil } from 'rxjs'
import { type Rule, withMethods } from '../model/check-arguments.ts'
import { ClusterError } from '../model/cluster-error.ts'
import { remainingMsOf } from './handler-context.ts'

export const A_SIGNAL: Rule = withMethods('an AbortSignal', 'throwIfAborted')

/**
 * One shared Observable per signal that errors on abort. Calls share it because Node.js warns if a
 * signal has more than ten listeners.
 */
const abortErrors = new WeakMap<AbortSignal, ObservableInput<never>>()

/** Returns the timeout for an attempt that starts now, capped at the signal's deadline. */
export function timeoutWithin(timeoutMs: number, signal: AbortSignal | undefined): number {
  return signal === undefined ? timeoutMs : Math.min(timeoutMs, remainingMsOf(signal) ?? Infinity)
}

/**
 * Makes a call error with the signal's reason when the signal aborts. If the signal's deadline has
 * already passed, the call fails without being sent.
 */
export function untilAborted<T>(
  call: Observable<T>,
  signal: AbortSignal | undefined,
  verb: 'sent' | 'repeated' = 'sent',
): Observable<T> {
  if (signal === undefined) return call
  return defer(() => {
    signal.throwIfAborted()
    if (remainingMsOf(signal) !== 0) return call.pipe(takeUntil(errorOnAbort(signal)))
    const message = `the call was not ${verb}, because the deadline of its signal has passed`
    throw new ClusterError('REQUEST_TIMEOUT', message)
  })
}

function errorOnAbort(signal: AbortSignal): ObservableInput<never> {
  const abortError =
    abortErrors.get(signal) ??
    new Observable<never>((subscriber) => {
      const onAbort = (): void => subscriber.error(signal.reason)
      signal.addEventListener('abort', onAbort)
      return () => signal.removeEventListener('abort', onAbort)
    }).pipe(share())
  abortErrors.set(signal, abortError)
  return abortError
}
