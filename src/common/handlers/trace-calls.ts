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

/** Starts one call, which is cancelled when `subscriber` unsubscribes. */
export type StartCall<T> = (
  subscriber: Subscriber<T>,
  headers: EnvelopeHeaders | undefined,
  fail?: FailOperation,
) => void

/** The tracing message of each traced call to `oneOf`, keyed by the call's subscriber. */
const operations = new WeakMap<object, OperationMessage<object>>()

/** Records the chosen provider in the trace of a subscriber's call, if that call is traced. */
export function traceProvider(subscriber: object, pid: Pid): void {
  const message = OPERATIONS.request.hasSubscribers ? operations.get(subscriber) : undefined
  if (message !== undefined) message.provider = pid
}

/**
 * Traces each subscription on the `request` diagnostics channel, whose subscribers may add headers.
 */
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
 * Copies and revalidates the headers. They may have changed since the call first checked them, and
 * they are encoded in a later task, where an error could not reach the caller.
 */
function checkedCopy(
  call: string,
  headers: EnvelopeHeaders | undefined,
): EnvelopeHeaders | undefined {
  const copy = plainHeaders(headers)
  if (copy !== undefined) checkArgument(call, 'headers', copy, SOME_HEADERS)
  return copy
}

/**
 * Returns an Observable that runs a handler on subscription, and traces it as the handling of
 * `envelope`.
 */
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
