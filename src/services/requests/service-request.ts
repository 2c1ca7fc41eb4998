/** Requests to `oneOf`, or to this node's own pid. They are sent as streams of one value. */
import {
  type MonoTypeOperatorFunction,
  type Observable,
  type SchedulerLike,
  catchError,
  defer,
  map,
  of,
} from 'rxjs'
import { GRACE_MS } from '../flow/tuning.ts'
import type { CallMeter } from '../flow/call-meters.ts'
import type { Flow } from '../flow/flow.ts'
import type { Attempts, History } from '../flow/streams/calling/call-setup.ts'
import { childCallsOf } from '../flow/streams/shedding/child-calls.ts'
import type { ServiceId } from '../flow/streams/shared/service-id.ts'
import { isClusterError } from '../../common/model/cluster-error.ts'
import type { Envelope, ReplyError } from '../../common/model/envelope.ts'
import { timeoutWithin, untilAborted } from '../../common/handlers/call-signal.ts'
import { traceCall } from '../../common/handlers/trace-calls.ts'
import type { FlowRequest } from '../../common/ports/flow-port.ts'
import { keepFirstValue } from './first-value.ts'

/** A request, with its options. */
export interface ServiceRequest extends FlowRequest {
  readonly service: ServiceId
  readonly timeoutMs: number
  readonly scheduler: SchedulerLike | undefined
  readonly signal: AbortSignal | undefined
  readonly idempotent: boolean
  readonly maxAttempts: number
  /** The handler's channel, for a request to this node's own pid. */
  readonly channel: string | undefined
  readonly meter: CallMeter | undefined
}

/**
 * Wraps an error as a value so that it bypasses `retry`, because repeating the request is unsafe.
 */
interface Final {
  readonly final: Error
}

/**
 * Sends a request.
 *
 * @param retry applied only to errors after which repeating the request is safe
 * @param unhandled for a request to this node's own pid: returns a replacement for the attempt if
 *   there is no handler
 */
export function serviceRequest(
  mailbox: object,
  { calls }: Flow,
  request: ServiceRequest,
  retry: MonoTypeOperatorFunction<Envelope | Final> | undefined,
  unhandled?: (sent: ServiceRequest) => Observable<Envelope> | undefined,
): Observable<Envelope> {
  const { target, service, timeoutMs, scheduler, idempotent, maxAttempts, channel, meter } = request
  const history: History = { wasTooLate: false }
  const attempt = (sent: ServiceRequest, shared?: Attempts): Observable<Envelope> =>
    traceCall(mailbox, sent, (subscriber, headers) =>
      calls.start(
        {
          target,
          service,
          value: sent.value,
          headers,
          timeoutMs: timeoutWithin(timeoutMs, request.signal),
          scheduler,
          idempotent,
          attempts: shared ?? { left: maxAttempts },
          history,
          childCalls: childCallsOf(request.signal, service, timeoutMs),
          decode: undefined,
          demand: 1,
          demandBytes: 1,
          graceMs: GRACE_MS,
          valve: undefined,
          followKey: undefined,
          channel,
          policy: undefined,
          meter,
        },
        subscriber,
      ),
    ) as Observable<Envelope>
  if (retry === undefined)
    return unhandled ? defer(() => unhandled(request) ?? attempt(request)) : attempt(request)
  return defer(() => {
    const attempts: Attempts = { left: maxAttempts }
    let tried = 0
    const contents = keepFirstValue({ value: request.value, headers: request.headers })
    let isFirst = true
    const call = (sent: ServiceRequest): Observable<Envelope | Final> =>
      untilAborted(attempt(sent, attempts), request.signal, 'repeated').pipe(
        catchError((error: Error) => {
          const isNewProvider = tried < (tried = attempts.tried?.size ?? 0)
          if (mayRepeat(error, request, attempts, isNewProvider)) throw error
          return of({ final: error })
        }),
      )
    return defer(() => {
      const sent = isFirst ? request : { ...request, ...contents() }
      isFirst = false
      return unhandled?.(sent) ?? call(sent)
    }).pipe(
      retry,
      map((result) => {
        if ('final' in result) throw result.final
        return result
      }),
    )
  })
}

/**
 * Returns whether a failed request may be retried.
 *
 * @param isNewProvider whether this is the request's first failure at this provider
 */
function mayRepeat(
  error: Error,
  { target, idempotent, signal }: ServiceRequest,
  { left }: Attempts,
  isNewProvider: boolean,
): boolean {
  if (timeoutWithin(Infinity, signal) === 0) return false
  if (isClusterError(error, 'NOT_SERVED', 'OVERLOADED')) return true
  if (isClusterError(error, 'PEER_DOWN', 'REQUEST_TIMEOUT')) return idempotent && left > 0
  if (!isClusterError(error, 'REMOTE_ERROR') || typeof target === 'number') return false
  // Retry an invalid request elsewhere: during a deploy, another provider may already have the new
  // schema.
  const { code, refused = false } = error.cause as ReplyError
  return code === 'REQUEST_INVALID' && (refused || idempotent) && isNewProvider
}
