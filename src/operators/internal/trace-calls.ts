/** Publishes calls and their handlers on the diagnostics channels. */
import { type Observable, defer } from 'rxjs'
import type { Envelope, EnvelopeHeaders } from '../../model/envelope.ts'
import { BROADCAST } from '../../model/pid.ts'
import { OPERATIONS, traceSubscriptions } from '../../ports/diagnostics.ts'
import type { FlowRequest } from '../../ports/flow-port.ts'
import { rawMailboxOf } from './raw-mailbox.ts'
import { plainHeaders } from './service-rules.ts'

/** Publishes each subscription on the diagnostics channel of requests, which may add headers. */
export function traceCall<T>(
  mailbox: object,
  { target, name, value, headers }: Pick<FlowRequest, 'target' | 'name' | 'value' | 'headers'>,
  call: (headers: EnvelopeHeaders | undefined) => Observable<T>,
): Observable<T> {
  return defer(() => {
    if (!OPERATIONS.request.hasSubscribers) return call(plainHeaders(headers))
    const pid = typeof target === 'number' ? target : BROADCAST
    const envelope = { pid, msg: { request: name, value }, headers }
    return traceSubscriptions(OPERATIONS.request, { mailbox, envelope }, (traced) =>
      call(plainHeaders(traced.headers)),
    )
  })
}

/** Runs a handler at subscription, within the trace of its envelope. */
export function traceHandler<T>(
  mailbox: object,
  envelope: Envelope,
  handler: () => Observable<T>,
): Observable<T> {
  const values = defer(handler)
  if (!OPERATIONS.reply.hasSubscribers) return values
  const operation = { mailbox: rawMailboxOf(mailbox), envelope }
  return traceSubscriptions(OPERATIONS.reply, operation, () => values)
}
