/** Propagates trace context in envelope headers. */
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
 * Returns the headers with the trace context injected. Returns undefined if they would be invalid,
 * because tracing must not break an envelope.
 */
export function injectContext(
  context: Context,
  headers: EnvelopeHeaders | undefined,
): EnvelopeHeaders | undefined {
  if (validSpanOf(context) === undefined && propagation.getBaggage(context) === undefined)
    return headers
  // Leave invalid headers unchanged, so that the node reports them.
  if (problemOfHeaders(headers) !== undefined) return undefined
  const carrier: Record<string, string> = { ...headers }
  propagation.inject(context, carrier)
  return problemOfHeaders(carrier) !== undefined ? undefined : carrier
}

/** Returns whether the application has already put a trace context in the headers. */
export function hasContext(headers: EnvelopeHeaders | undefined): boolean {
  return headers !== undefined && validSpanOf(extractContext(headers)) !== undefined
}

/** Returns the context that headers carry: a span, baggage, both or neither. */
export function extractContext(headers: EnvelopeHeaders | undefined): Context {
  // Start from the root context: the active one belongs to whatever code read the socket.
  return headers === undefined ? ROOT_CONTEXT : propagation.extract(ROOT_CONTEXT, headers)
}

/** Returns the span of a context, even if it is unsampled, remote or ended. */
export function validSpanOf(context: Context): SpanContext | undefined {
  const span = trace.getSpanContext(context)
  return span !== undefined && isSpanContextValid(span) ? span : undefined
}
