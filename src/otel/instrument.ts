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
} from '../model/check-arguments.ts'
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

/** Options of `instrument`: `tracer` alone means no metrics, and `meter` alone no spans. */
export interface InstrumentOptions {
  /** Makes the spans. Default: that of the global provider, where there is no `meter` either. */
  readonly tracer?: Tracer | undefined
  /** Reads the metrics. Default: that of the global provider, where there is no `tracer` either. */
  readonly meter?: Meter | undefined
  /** Adds the metrics of each peer, with its pid as an attribute. Default: false. */
  readonly peers?: boolean | undefined
  /**
   * With `call`, the spans of a call are named after its definition or NestJS pattern, such as
   * `price`. With `cluster`, they are `request <cluster>` and `process <cluster>`. Default: `cluster`.
   */
  readonly spanNames?: 'call' | 'cluster' | undefined
}

const instrumented = new WeakSet<object>()

/**
 * Gives the traces and the metrics of a node to OpenTelemetry.
 *
 * ```ts no-run
 * import { createNode } from 'rx-cluster'
 * import { instrument } from 'rx-cluster/otel'
 *
 * const node = await createNode('cluster.json', 1)
 * instrument(node, { spanNames: 'call' })
 * ```
 *
 * A `request`, the handler that replies to it, and what this handler sends on are one trace, also
 * across processes. The context travels in the headers of the envelope, whether it is sampled or
 * not. It needs a context manager and a propagator: an SDK registers both.
 *
 * The duration of each call is recorded when it ends. All other metrics are read at each collection.
 * An error of OpenTelemetry never reaches the node: the process warns once.
 *
 * @param node the node
 * @param options the tracer and the meter, if they are not the global ones
 * @returns unsubscribing stops it; until then the last metrics of a closed node are still read
 * @throws ClusterError `INVALID_ARGUMENT` for an argument that is not valid, and for a node that is
 *   instrumented already
 */
export function instrument(node: ClusterNode, options: InstrumentOptions = {}): Subscription {
  checkArgument('instrument', 'node', node, A_NODE)
  checkOptions('instrument', options, OPTIONS)
  if (instrumented.has(node)) {
    const advice = 'pass tracer and meter in one call, or unsubscribe the first one'
    throw invalidArgument('instrument', [`node ${node.pid} is instrumented already: ${advice}`])
  }
  const { peers = false } = options
  const isGlobal = options.tracer === undefined && options.meter === undefined
  const tracer = isGlobal ? trace.getTracer(SCOPE) : options.tracer
  const meter = isGlobal ? metrics.getMeter(SCOPE) : options.meter
  const instrumentation = new Subscription(() => instrumented.delete(node))
  // First, because a meter of the application may throw.
  if (meter !== undefined) instrumentation.add(observeMetrics(node, meter, peers))
  if (tracer !== undefined)
    instrumentation.add(traceNode(node, tracer, options.spanNames === 'call'))
  instrumented.add(node)
  return instrumentation
}
