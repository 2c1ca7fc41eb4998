/** Carries the context of a trace in the headers of an envelope. */
import {
  type Context,
  ROOT_CONTEXT,
  type SpanContext,
  isSpanContextValid,
  propagation,
  trace,
} from '@opentelemetry/api'
import type { EnvelopeHeaders } from '../common/model/envelope.ts'
import { problemOfHeaders } from '../common/codec/bytes/headers.ts'

/**
 * Returns headers with the context of a trace; undefined where an envelope could not carry them:
 * tracing must not make an envelope invalid.
 */
export function injectContext(
  context: Context,
  headers: EnvelopeHeaders | undefined,
): EnvelopeHeaders | undefined {
  if (validSpanOf(context) === undefined && propagation.getBaggage(context) === undefined)
    return headers
  // Invalid headers stay as they are, for the node to report.
  if (problemOfHeaders(headers) !== undefined) return undefined
  const carrier: Record<string, string> = { ...headers }
  propagation.inject(context, carrier)
  return problemOfHeaders(carrier) !== undefined ? undefined : carrier
}

/** Returns whether headers have the context of a trace, which the application has set. */
export function hasContext(headers: EnvelopeHeaders | undefined): boolean {
  return headers !== undefined && validSpanOf(extractContext(headers)) !== undefined
}

/** Returns the context that headers carry: a span, baggage, both or neither. */
export function extractContext(headers: EnvelopeHeaders | undefined): Context {
  // Not the active context: it is that of whatever has read the socket.
  return headers === undefined ? ROOT_CONTEXT : propagation.extract(ROOT_CONTEXT, headers)
}

/** Returns the span of a context, even if it is unsampled, remote or ended. */
export function validSpanOf(context: Context): SpanContext | undefined {
  const span = trace.getSpanContext(context)
  return span !== undefined && isSpanContextValid(span) ? span : undefined
}
