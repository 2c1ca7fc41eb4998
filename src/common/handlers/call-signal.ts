/** The `signal` of a call: it cancels the call, and that of a handler also limits its timeout. */
import { Observable, type ObservableInput, defer, share, takeUntil } from 'rxjs'
import { type Rule, withMethods } from '../model/check-arguments.ts'
import { ClusterError } from '../model/cluster-error.ts'
import { remainingMsOf } from './handler-context.ts'

export const A_SIGNAL: Rule = withMethods('an AbortSignal', 'throwIfAborted')

/** The calls of one signal share a listener, because Node.js warns of more than ten. */
const abortErrors = new WeakMap<AbortSignal, ObservableInput<never>>()

/** Returns the timeout of an attempt that begins now. */
export function timeoutWithin(timeoutMs: number, signal: AbortSignal | undefined): number {
  return signal === undefined ? timeoutMs : Math.min(timeoutMs, remainingMsOf(signal) ?? Infinity)
}

/** Returns a call that errors with the reason of its signal, and is not sent once its time is over. */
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
