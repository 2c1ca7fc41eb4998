/** Connects a node to OpenTelemetry. */
import { type Meter, type Tracer, metrics, trace } from '@opentelemetry/api'
import { Subscription } from 'rxjs'
import {
  A_BOOLEAN,
  checkArgument,
  checkOptions,
  invalidArgument,
  oneOf,
  withMethods,
} from '../common/model/check-arguments.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import { SCOPE } from './names.ts'
import { observeMetrics } from './observe-metrics.ts'
import { traceNode } from './trace-node.ts'

const A_NODE = withMethods('a node', 'stats', 'deliver')
const OPTIONS = {
  optional: {
    tracer: withMethods('a tracer', 'startSpan'),
    meter: withMethods('a meter', 'createObservableCounter', 'addBatchObservableCallback'),
    peers: A_BOOLEAN,
    spanNames: oneOf('call', 'cluster'),
  },
}

/**
 * Options for `instrument`. Pass only `tracer` to disable metrics, or only `meter` to disable
 * spans.
 */
export interface InstrumentOptions {
  /** Creates the spans. Defaults to the global provider's tracer if `meter` is also omitted. */
  readonly tracer?: Tracer | undefined
  /** Records the metrics. Defaults to the global provider's meter if `tracer` is also omitted. */
  readonly meter?: Meter | undefined
  /** Adds per-peer metrics, with the peer's pid as an attribute. Default: false. */
  readonly peers?: boolean | undefined
  /**
   * With `call`, the spans of a call are named after its definition or NestJS pattern, such as
   * `price`. With `cluster`, they are named `request <cluster>` and `process <cluster>`. Default:
   * `cluster`.
   */
  readonly spanNames?: 'call' | 'cluster' | undefined
}

const instrumented = new WeakSet<object>()

/**
 * Reports a node's traces and metrics to OpenTelemetry.
 *
 * ```ts no-run
 * import { createNode } from 'rx-cluster'
 * import { instrument } from 'rx-cluster/otel'
 *
 * const node = await createNode('cluster.json', 1)
 * instrument(node, { spanNames: 'call' })
 * ```
 *
 * A `request`, the handler that answers it, and anything that the handler sends form one trace,
 * even across processes. The context travels in the envelope's headers, whether or not the trace is
 * sampled. Tracing needs a context manager and a propagator, which an OpenTelemetry SDK registers.
 *
 * The duration of each call is recorded when it ends. All other metrics are read at each
 * collection. If OpenTelemetry throws, the node is unaffected and the process emits one warning.
 *
 * A trace starts at a `request` or at a span of your own, so start heartbeats outside any span.
 * Watches, renewals and Raft traffic are never traced. A call that `AbortSignal.timeout` ends has
 * the `error.type` `TimeoutError`, and any other cancellation is no error.
 *
 * @param options the tracer and the meter, if they are not the global ones
 * @returns a subscription; unsubscribe to stop reporting. A closed node reports its last metrics
 *   once, and then stops by itself
 * @throws ClusterError `INVALID_ARGUMENT` if an argument is invalid or the node is already
 *   instrumented
 */
export function instrument(node: ClusterNode, options: InstrumentOptions = {}): Subscription {
  checkArgument('instrument', 'node', node, A_NODE)
  checkOptions('instrument', options, OPTIONS)
  if (instrumented.has(node)) {
    const advice = 'pass tracer and meter in one call, or unsubscribe from the earlier call'
    throw invalidArgument('instrument', [`node ${node.pid} is already instrumented: ${advice}`])
  }
  const { peers = false } = options
  const isGlobal = options.tracer === undefined && options.meter === undefined
  const tracer = isGlobal ? trace.getTracer(SCOPE) : options.tracer
  const meter = isGlobal ? metrics.getMeter(SCOPE) : options.meter
  const instrumentation = new Subscription(() => instrumented.delete(node))
  // Set up metrics first, so that nothing is left to undo if the meter throws.
  if (meter !== undefined) instrumentation.add(observeMetrics(node, meter, peers))
  if (tracer !== undefined)
    instrumentation.add(traceNode(node, tracer, options.spanNames === 'call'))
  instrumented.add(node)
  return instrumentation
}
