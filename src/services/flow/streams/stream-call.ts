/** Opens a stream, for `observe` and `iterate`. */
import type { Observable } from 'rxjs'
import {
  A_PID,
  anyOf,
  checkArgument,
  invalidArgument,
} from '../../../common/model/check-arguments.ts'
import type { EnvelopeHeaders } from '../../../common/model/envelope.ts'
import type { Pid } from '../../../common/model/pid.ts'
import { timeoutWithin } from '../../../common/handlers/call-signal.ts'
import { isOneOf } from '../../../common/handlers/service-rules.ts'
import { traceCall } from '../../../common/handlers/trace-calls.ts'
import type { OneOf } from '../../../common/ports/flow-port.ts'
import type { AnySchema, OutputOf } from '../../../common/ports/schema.ts'
import { GRACE_MS } from '../tuning.ts'
import { isLibraryCall } from '../call-meters.ts'
import { type StreamDefinition, checkDefinition, decoderOf } from '../definitions.ts'
import { flowOf } from '../flow.ts'
import { ATTEMPTS_MAX } from './calling/call-setup.ts'
import { childCallsOf } from './shedding/child-calls.ts'
import { serviceId } from './shared/service-id.ts'
import type { OpenValve, Valve } from './shared/valve.ts'

/** Options for `observe`. */
export interface ObserveOptions {
  /** How long a provider may take to accept the stream, in milliseconds. Default: 5,000. */
  readonly timeoutMs?: number | undefined
  /** How long the provider may be unreachable, in whole milliseconds. Default: 5,000. */
  readonly graceMs?: number | undefined
  /** How many values the provider may send ahead of the subscriber. Default: 1,024. */
  readonly demand?: number | undefined
  /**
   * How many encoded bytes the provider may send ahead of the subscriber. A single value may exceed
   * this limit. Default: 1 MiB.
   */
  readonly demandBytes?: number | undefined
  /** While this valve is paused, the stream emits nothing and requests no more values. */
  readonly valve?: Valve | undefined
  /**
   * With `oneOf`, tries another provider if the chosen one is lost before it sends its first value.
   * Default: false.
   */
  readonly idempotent?: boolean | undefined
  /** The maximum number of times that an idempotent stream is started. Default: 3. */
  readonly maxAttempts?: number | undefined
  /**
   * With `oneOf({ key })`, errors with `KEY_MOVED` if the key moves to another provider. Default:
   * false.
   */
  readonly followKey?: boolean | undefined
  readonly headers?: EnvelopeHeaders | undefined
  /**
   * Cancels the call, which then errors with the signal's reason. A handler's own `signal` also
   * limits `timeoutMs` to the time that the handler has left.
   */
  readonly signal?: AbortSignal | undefined
}

/** The defaults of `demand` and `demandBytes`. */
export const [DEMAND, DEMAND_BYTES] = [1_024, 2 ** 20]

const A_TARGET = anyOf(A_PID, { expected: 'oneOf()', accepts: isOneOf })

/**
 * Creates the Observable behind `observe` and `iterate`.
 * @param call the function name for error messages
 */
export function streamOf<Value extends AnySchema>(
  call: string,
  node: object,
  target: Pid | OneOf,
  definition: StreamDefinition<AnySchema, Value>,
  value: unknown,
  options: ObserveOptions,
): Observable<OutputOf<Value>> {
  const { calls, meters } = flowOf(call, node)
  checkArgument(call, 'target', target, A_TARGET)
  checkDefinition(call, definition, 'stream')
  const { timeoutMs = 5_000, graceMs = GRACE_MS, idempotent = false, followKey } = options
  const { demand = DEMAND, demandBytes = DEMAND_BYTES, maxAttempts = ATTEMPTS_MAX } = options
  if (followKey === true && (typeof target === 'number' || target.key === undefined)) {
    throw invalidArgument(call, ['followKey: requires oneOf({ key }) as the target'])
  }
  const service = serviceId('stream', definition.name)
  const history = { wasTooLate: false }
  const decode = decoderOf(definition.value)
  const traced = {
    target,
    name: definition.name,
    value,
    headers: options.headers,
    signal: options.signal,
  }
  return traceCall(node, traced, (subscriber, headers) => {
    const meter = isLibraryCall(definition.name)
      ? undefined
      : meters.of('caller', 'stream', definition.name)
    const valve = options.valve as OpenValve | undefined
    calls.start(
      {
        target,
        service,
        value,
        headers,
        timeoutMs: timeoutWithin(timeoutMs, options.signal),
        scheduler: undefined,
        idempotent,
        attempts: { left: maxAttempts },
        history,
        childCalls: childCallsOf(options.signal, service, timeoutMs),
        decode,
        demand,
        demandBytes,
        graceMs,
        valve,
        followKey,
        channel: undefined,
        policy: undefined,
        meter,
      },
      subscriber,
    )
  }) as Observable<OutputOf<Value>>
}
