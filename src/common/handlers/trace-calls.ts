/** Publishes calls and their handlers on the diagnostics channels. */
import { Observable, type Subscriber, defer } from 'rxjs'
import type { Envelope, EnvelopeHeaders } from '../model/envelope.ts'
import type { OperationMessage } from '../model/diagnostic-message.ts'
import { BROADCAST, type Pid } from '../model/pid.ts'
import { type FailOperation, OPERATIONS, traceSubscriptions } from '../runtime/diagnostics.ts'
import type { FlowRequest } from '../ports/flow-port.ts'
import { rawMailboxOf } from './raw-mailbox.ts'
import { checkArgument } from '../model/check-arguments.ts'
import { SOME_HEADERS, plainHeaders } from './service-rules.ts'

/** Makes one call, which ends with its subscriber. */
export type StartCall<T> = (
  subscriber: Subscriber<T>,
  headers: EnvelopeHeaders | undefined,
  fail?: FailOperation,
) => void

/** The traced calls to `oneOf`, by their subscribers. */
const operations = new WeakMap<object, OperationMessage<object>>()

/** Notes which provider the call of a subscriber is sent to, if that call is traced. */
export function traceProvider(subscriber: object, pid: Pid): void {
  const message = OPERATIONS.request.hasSubscribers ? operations.get(subscriber) : undefined
  if (message !== undefined) message.provider = pid
}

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
    if (!OPERATIONS.request.hasSubscribers) return start(subscriber, checkedCopy(called, headers))
    const pid = typeof target === 'number' ? target : BROADCAST
    const envelope = { pid, msg: { request: name, value }, headers }
    return traceSubscriptions(
      OPERATIONS.request,
      { mailbox, envelope, name: called, signal },
      (traced, fail, message) =>
        new Observable<T>((inner) => {
          if (pid === BROADCAST) operations.set(inner, message)
          start(inner, checkedCopy(called, traced.headers), fail)
        }),
    ).subscribe(subscriber)
  })
}

/**
 * Headers may have changed since the call checked them, and their packet is encoded in a later task,
 * where no caller could get the error.
 */
function checkedCopy(
  call: string,
  headers: EnvelopeHeaders | undefined,
): EnvelopeHeaders | undefined {
  const copy = plainHeaders(headers)
  if (copy !== undefined) checkArgument(call, 'headers', copy, SOME_HEADERS)
  return copy
}

/** Runs a handler at subscription, within the trace of its envelope. */
export function traceHandler<T>(
  mailbox: object,
  envelope: Envelope,
  handler: (fail?: FailOperation) => Observable<T>,
  name?: string,
  topic?: string,
): Observable<T> {
  if (!OPERATIONS.reply.hasSubscribers) return defer(handler)
  const operation = { mailbox: rawMailboxOf(mailbox), envelope, name, topic }
  return traceSubscriptions(OPERATIONS.reply, operation, (_, fail) => defer(() => handler(fail)))
}
