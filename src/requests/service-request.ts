/** Requests to `oneOf`, or to the own node. They travel as streams of one value. */
import { type MonoTypeOperatorFunction, type Observable, catchError, map, of } from 'rxjs'
import { type ErrorCode, isClusterError } from '../model/cluster-error.ts'
import type { Envelope } from '../model/envelope.ts'
import type { FlowRequest, FlowRequests } from '../ports/flow-port.ts'
import { traceCall } from '../operators/internal/trace-calls.ts'

/** No handler has seen the request. */
const NOT_RUN: readonly ErrorCode[] = ['NOT_SERVED', 'OVERLOADED']
const MAYBE_RUN: readonly ErrorCode[] = [...NOT_RUN, 'PEER_DOWN', 'REQUEST_TIMEOUT']

/** Sends a request. @param retry applies only to errors after which another run is safe */
export function serviceRequest(
  mailbox: object,
  flow: FlowRequests,
  request: FlowRequest,
  retry: MonoTypeOperatorFunction<Envelope | Error> | undefined,
): Observable<Envelope> {
  const attempt = traceCall(mailbox, request, (headers) =>
    flow.request(headers === undefined ? request : { ...request, headers }),
  )
  if (retry === undefined) return attempt
  return attempt.pipe(
    catchError((error: Error) => {
      if (isClusterError(error, ...(request.idempotent ? MAYBE_RUN : NOT_RUN))) throw error
      return of(error)
    }),
    retry,
    map((result) => {
      if (result instanceof Error) throw result
      return result
    }),
  )
}
