/** The creation function `observe`. */
import type { Observable } from 'rxjs'
import {
  A_BOOLEAN,
  type Rule,
  checkOptions,
  countFrom,
  integerFrom,
  numberFrom,
} from '../../common/model/check-arguments.ts'
import type { Pid } from '../../common/model/pid.ts'
import { A_SIGNAL, untilAborted } from '../../common/handlers/call-signal.ts'
import { SOME_HEADERS } from '../../common/handlers/service-rules.ts'
import type { OneOf } from '../../common/ports/flow-port.ts'
import { TIMER_MS_MAX } from '../../common/ports/long-timer.ts'
import type { Mailbox } from '../../common/ports/mailbox.ts'
import type { AnySchema, InputOf, OutputOf } from '../../common/ports/schema.ts'
import type { StreamDefinition } from './definitions.ts'
import { type ObserveOptions, streamOf } from './streams/stream-call.ts'
import { OpenValve } from './streams/shared/valve.ts'
import { marked } from '../../common/runtime/awaited-calls.ts'

const A_VALVE: Rule = {
  expected: 'a valve returned by createValve',
  accepts: (value) => value instanceof OpenValve,
}
/** The validation rules for the options that `observe` and `iterate` share. */
export const STREAM_RULES = {
  timeoutMs: numberFrom({ min: 0 }),
  graceMs: integerFrom({ min: 0, max: TIMER_MS_MAX }),
  demand: integerFrom({ min: 1, max: 2 ** 31 }),
  demandBytes: integerFrom({ min: 1, max: 2 ** 31 }),
  idempotent: A_BOOLEAN,
  maxAttempts: countFrom({ min: 1 }),
  followKey: A_BOOLEAN,
  headers: SOME_HEADERS,
  signal: A_SIGNAL,
}
const OBSERVE = { optional: { ...STREAM_RULES, valve: A_VALVE } }

/**
 * Returns a stream that is served by another node, or by this one. The stream is cold: each
 * subscription runs the handler once, and unsubscribing tears down the handler's source.
 *
 *     observe(node, 2, Ticks, 'ACME').subscribe(show)
 *
 * Values arrive in order and without gaps, even across connection resets. If the stream completes,
 * the subscriber has received every value. The stream errors with:
 *
 * - `REMOTE_ERROR` if the handler failed; `cause` has the error's `code` and `message`,
 * - `PEER_DOWN` if the provider closed, restarted, was removed, or was unreachable for `graceMs`,
 * - `NOT_SERVED`, `OVERLOADED` or `REQUEST_TIMEOUT` if no provider accepted the stream,
 * - `KEY_MOVED` if `followKey` is set and the key moves to another provider,
 * - `REPLY_INVALID` if a value does not match the schema,
 * - `NOT_DELIVERED` if the request cannot be sent,
 * - `CLOSED` if this node closes. To complete instead, add `takeUntil(node.closing)`.
 *
 * @param target a pid, or `oneOf()`
 */
export function observe<Request extends AnySchema, Value extends AnySchema>(
  node: Mailbox<unknown, never>,
  target: Pid | OneOf,
  definition: StreamDefinition<Request, Value>,
  request: InputOf<Request>,
  options: ObserveOptions = {},
): Observable<OutputOf<Value>> {
  checkOptions('observe', options, OBSERVE)
  const values = streamOf('observe', node, target, definition, request, options)
  return marked('observe', untilAborted(values, options.signal))
}
