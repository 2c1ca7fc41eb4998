/** Builds the headers that `publish` and `track` send. */
import { A_FUNCTION, type Rule, anyOf, checkArgument } from '../../common/model/check-arguments.ts'
import type { EnvelopeHeaders } from '../../common/model/envelope.ts'
import { BROADCAST } from '../../common/model/pid.ts'
import { SOME_HEADERS, plainHeaders } from '../../common/handlers/service-rules.ts'
import { CHANNELS, publishSend } from '../../common/runtime/diagnostics.ts'

/** Options for `publish` and `track`. */
export interface PublishOptions<T = unknown> {
  /**
   * The headers to send with every value, or a function that returns the headers for each value.
   */
  readonly headers?: EnvelopeHeaders | ((value: T) => EnvelopeHeaders | undefined) | undefined
}

/** The validation rules for `PublishOptions`. */
export const PUBLISH_RULES: Readonly<Record<string, Rule>> = {
  headers: anyOf(SOME_HEADERS, A_FUNCTION),
}

/** Returns the headers of a value, with the trace context. @throws ClusterError `INVALID_ARGUMENT` */
export function headersOf<T>(
  call: string,
  node: object,
  { headers: given }: PublishOptions<T>,
  msg: T,
  topic?: string,
): EnvelopeHeaders | undefined {
  const own = typeof given === 'function' ? given(msg) : given
  const headers = CHANNELS.send.hasSubscribers
    ? publishSend(node, { pid: BROADCAST, msg, headers: own }, topic).headers
    : own
  if (headers === undefined) return undefined
  checkArgument(call, 'headers', headers, SOME_HEADERS)
  return plainHeaders(headers)
}
