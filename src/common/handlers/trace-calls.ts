/** Publishes calls and their handlers on the diagnostics channels. */
import { Observable, type Subscriber, defer } from 'rxjs'
import type { Envelope, EnvelopeHeaders } from '../model/envelope.ts'
import { BROADCAST } from '../model/pid.ts'
import { type FailOperation, OPERATIONS, traceSubscriptions } from '../runtime/diagnostics.ts'
import type { FlowRequest } from '../ports/flow-port.ts'
import { rawMailboxOf } from './raw-mailbox.ts'
import { plainHeaders } from './service-rules.ts'

/** Makes one call, which ends with its subscriber. */
export type StartCall<T> = (
  subscriber: Subscriber<T>,
  headers: EnvelopeHeaders | undefined,
  fail?: FailOperation,
) => void

/** Publishes each subscription on the diagnostics channel of requests, which may add headers. */
export function traceCall<T>(
  mailbox: object,
  {
    target,
    name,
    value,
    headers,
    signal,
  }: Pick<FlowRequest, 'target' | 'name' | 'value' | 'headers'> & {
    readonly signal?: AbortSignal | undefined
  },
  start: StartCall<T>,
  called: string = name,
): Observable<T> {
  return new Observable((subscriber) => {
    if (!OPERATIONS.request.hasSubscribers) return start(subscriber, plainHeaders(headers))
    const pid = typeof target === 'number' ? target : BROADCAST
    const envelope = { pid, msg: { request: name, value }, headers }
    return traceSubscriptions(
      OPERATIONS.request,
      { mailbox, envelope, name: called, signal },
      (traced, fail) =>
        new Observable<T>((inner) => start(inner, plainHeaders(traced.headers), fail)),
    ).subscribe(subscriber)
  })
}

/** Runs a handler at subscription, within the trace of its envelope. */
export function traceHandler<T>(
  mailbox: object,
  envelope: Envelope,
  handler: (fail?: FailOperation) => Observable<T>,
  name?: string,
): Observable<T> {
  if (!OPERATIONS.reply.hasSubscribers) return defer(handler)
  const operation = { mailbox: rawMailboxOf(mailbox), envelope, name }
  return traceSubscriptions(OPERATIONS.reply, operation, (_, fail) => defer(() => handler(fail)))
}
