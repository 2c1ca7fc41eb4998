/** The functions `observe` and `iterate`. */
import type { Observable } from 'rxjs'
import {
  A_BOOLEAN,
  A_PID,
  type Rule,
  anyOf,
  checkArgument,
  checkOptions,
  integerFrom,
  numberFrom,
  withMethods,
} from '../model/check-arguments.ts'
import type { EnvelopeHeaders } from '../model/envelope.ts'
import type { Pid } from '../model/pid.ts'
import { traceCall } from '../operators/internal/trace-calls.ts'
import { SOME_HEADERS, isOneOf } from '../operators/internal/service-rules.ts'
import type { OneOf } from '../ports/flow-port.ts'
import { TIMER_MS_MAX } from '../ports/long-timer.ts'
import type { Mailbox } from '../ports/mailbox.ts'
import type { AnySchema, InputOf, OutputOf } from '../ports/schema.ts'
import { GRACE_MS } from './association/association.ts'
import { type StreamDefinition, checkDefinition, decoderOf } from './definitions.ts'
import { flowOf } from './flow.ts'
import { StreamIterator } from './streams/stream-iterator.ts'
import { OpenValve, type Valve } from './streams/valve.ts'

/** Options of `observe`. */
export interface ObserveOptions {
  /** How long a provider may take to accept the stream, in milliseconds. Default: 5,000. */
  readonly timeoutMs?: number | undefined
  /** How long the provider may be unreachable, in whole milliseconds. Default: 5,000. */
  readonly graceMs?: number | undefined
  /** How many values the provider may send ahead. Default: 1,024. */
  readonly demand?: number | undefined
  /** The same in encoded bytes; one value may exceed it. Default: 1 MiB. */
  readonly demandBytes?: number | undefined
  /** While it is paused, nothing is emitted and no demand is renewed. */
  readonly valve?: Valve | undefined
  /** With `oneOf`: try another provider if one is lost before its first value. Default: false. */
  readonly idempotent?: boolean | undefined
  readonly headers?: EnvelopeHeaders | undefined
}

/** Options of `iterate`. */
export interface IterateOptions extends Omit<ObserveOptions, 'valve'> {
  /** Cancels the stream. The loop then throws the signal's reason. */
  readonly signal?: AbortSignal | undefined
}

const A_TARGET = anyOf(A_PID, { expected: 'oneOf()', accepts: isOneOf })
const A_VALVE: Rule = {
  expected: 'what createValve returns',
  accepts: (value) => value instanceof OpenValve,
}
const SHARED = {
  timeoutMs: numberFrom({ min: 0 }),
  graceMs: integerFrom({ min: 0, max: TIMER_MS_MAX }),
  demand: integerFrom({ min: 1, max: 2 ** 31 }),
  demandBytes: integerFrom({ min: 1, max: 2 ** 31 }),
  idempotent: A_BOOLEAN,
  headers: SOME_HEADERS,
}
const OBSERVE = { optional: { ...SHARED, valve: A_VALVE } }
const ITERATE = { optional: { ...SHARED, signal: withMethods('an AbortSignal', 'throwIfAborted') } }

/**
 * Returns a stream that another node serves, or this one. It is cold: each subscription runs the
 * handler once, and unsubscribing tears its source down.
 *
 *     observe(node, 2, Ticks, 'ACME').subscribe(show)
 *
 * The subscriber gets a prefix of the values, in order, also across connection resets. Completion
 * means that it got all of them. It errors with
 *
 * - `REMOTE_ERROR` if the handler failed; `cause` has its `code` and `message`,
 * - `PEER_DOWN` if the provider closed, restarted, was removed, or was away for `graceMs`,
 * - `NOT_SERVED`, `OVERLOADED` or `REQUEST_TIMEOUT` if no provider accepted it,
 * - `REPLY_INVALID` for a value that does not match the schema,
 * - `NOT_DELIVERED` if the request cannot be sent, and `CLOSED` if this node closes.
 *
 * @param target a pid, or `oneOf()`
 * @throws ClusterError `INVALID_ARGUMENT` for an argument that is not valid
 */
export function observe<Request extends AnySchema, Value extends AnySchema>(
  node: Mailbox<unknown, never>,
  target: Pid | OneOf,
  definition: StreamDefinition<Request, Value>,
  request: InputOf<Request>,
  options: ObserveOptions = {},
): Observable<OutputOf<Value>> {
  checkOptions('observe', options, OBSERVE)
  return streamOf('observe', node, target, definition, request, options)
}

/**
 * Returns a stream as an async iterator, which opens it at the first `next`. The provider is slowed
 * to the pace of the loop, and leaving the loop cancels the stream. It fails as `observe` does.
 *
 *     for await (const row of iterate(node, oneOf(), Rows, 'users')) await save(row)
 *
 * @throws ClusterError `INVALID_ARGUMENT` for an argument that is not valid
 */
export function iterate<Request extends AnySchema, Value extends AnySchema>(
  node: Mailbox<unknown, never>,
  target: Pid | OneOf,
  definition: StreamDefinition<Request, Value>,
  request: InputOf<Request>,
  options: IterateOptions = {},
): AsyncIterableIterator<OutputOf<Value>> {
  checkOptions('iterate', options, ITERATE)
  const valve = new OpenValve()
  const values = streamOf('iterate', node, target, definition, request, { ...options, valve })
  return new StreamIterator(values, valve, options.signal)
}

function streamOf<Value extends AnySchema>(
  call: string,
  node: object,
  target: Pid | OneOf,
  definition: StreamDefinition<AnySchema, Value>,
  value: unknown,
  options: ObserveOptions,
): Observable<OutputOf<Value>> {
  const { calls } = flowOf(call, node)
  checkArgument(call, 'target', target, A_TARGET)
  checkDefinition(call, definition, 'stream')
  const { timeoutMs = 5_000, graceMs = GRACE_MS, idempotent = false } = options
  const { demand = 1_024, demandBytes = 2 ** 20 } = options
  const name = `stream ${definition.name}`
  const decode = decoderOf(definition.value)
  const valve = options.valve as OpenValve | undefined
  const traced = { target, name: definition.name, value, headers: options.headers }
  return traceCall(node, traced, (headers) =>
    calls.call({
      target,
      name,
      value,
      headers,
      timeoutMs,
      idempotent,
      decode,
      demand,
      demandBytes,
      graceMs,
      valve,
    }),
  ) as Observable<OutputOf<Value>>
}
