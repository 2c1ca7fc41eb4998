/**
 * Publishes store calls for `rx-cluster/otel`, on a diagnostics channel that is private to the
 * library.
 */
import { type Channel, channel } from 'node:diagnostics_channel'
import { type Observable, defer, tap } from 'rxjs'

/** The diagnostics message for one subscription to a store call. */
export interface StoreCallMessage {
  readonly mailbox: object
  readonly group: string
  /** The name of the call in the metrics, such as `put`. */
  readonly call: string
  /**
   * A callback that a channel subscriber sets to learn the call's outcome. It may be called more
   * than once.
   */
  end?: ((failure?: { readonly error: unknown }) => void) | undefined
}

export const STORE_CALLS = channel('rx-cluster:private:store-call') as Channel<
  unknown,
  StoreCallMessage
>

/**
 * Publishes the start of a store call.
 * @returns the callback to call with the outcome, or undefined if nobody is tracing
 */
export function beginStoreCall(
  mailbox: object,
  group: string,
  call: string,
): StoreCallMessage['end'] {
  if (!STORE_CALLS.hasSubscribers) return undefined
  const message: StoreCallMessage = { mailbox, group, call }
  STORE_CALLS.publish(message)
  return message.end
}

/** Traces each subscription to `source` as a store call, which ends at its first value. */
export type TraceStoreCall = <T>(call: string, source: Observable<T>) => Observable<T>

/** Returns the tracing function for one store handle. */
export function storeTracing(mailbox: object, group: string): TraceStoreCall {
  return (call, source) => {
    if (!STORE_CALLS.hasSubscribers) return source
    return defer(() => {
      const end = beginStoreCall(mailbox, group, call)
      if (end === undefined) return source
      const error = (cause: unknown): void => end({ error: cause })
      return source.pipe(tap({ next: () => end(), error, finalize: () => end() }))
    })
  }
}
