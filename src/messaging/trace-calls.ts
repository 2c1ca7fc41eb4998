/** Publishes calls and their handlers on the diagnostics channels. */
import { type Observable, defer } from 'rxjs'
import type { Envelope, EnvelopeHeaders } from '../model/envelope.ts'
import { BROADCAST } from '../model/pid.ts'
import { type FailOperation, OPERATIONS, traceSubscriptions } from '../ports/diagnostics.ts'
import type { FlowRequest } from '../ports/flow-port.ts'
import { rawMailboxOf } from './raw-mailbox.ts'
import { plainHeaders } from './service-rules.ts'

/** Publishes each subscription on the diagnostics channel of requests, which may add headers. */
export function traceCall<T>(
  mailbox: object,
  { target, name, value, headers }: Pick<FlowRequest, 'target' | 'name' | 'value' | 'headers'>,
  call: (headers: EnvelopeHeaders | undefined, fail?: FailOperation) => Observable<T>,
  called: string = name,
): Observable<T> {
  return defer(() => {
    if (!OPERATIONS.request.hasSubscribers) return call(plainHeaders(headers))
    const pid = typeof target === 'number' ? target : BROADCAST
    const envelope = { pid, msg: { request: name, value }, headers }
    return traceSubscriptions(
      OPERATIONS.request,
      { mailbox, envelope, name: called },
      (traced, fail) => call(plainHeaders(traced.headers), fail),
    )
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
