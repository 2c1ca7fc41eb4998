/** Tells `rx-cluster/otel` of the calls of stores. The channel is private to the library. */
import { type Channel, channel } from 'node:diagnostics_channel'
import { type Observable, defer, tap } from 'rxjs'

/** One subscription to a call of a store. */
export interface StoreCallMessage {
  readonly mailbox: object
  readonly group: string
  /** Its name in the metrics, such as `put`. */
  readonly call: string
  /** Set by a subscriber. It is called when the call has its outcome, and may be called again. */
  end?: ((failure?: { readonly error: unknown }) => void) | undefined
}

export const STORE_CALLS = channel('rx-cluster:private:store-call') as Channel<
  unknown,
  StoreCallMessage
>

/** Publishes a call that begins now. @returns what to call with its outcome, if anyone listens */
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

/** Publishes each subscription as a call that ends with its first value. */
export type TraceStoreCall = <T>(call: string, source: Observable<T>) => Observable<T>

/** Returns the tracing of one store handle. */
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
