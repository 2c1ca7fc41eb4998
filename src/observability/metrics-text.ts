/** Formats the metrics of a node for Prometheus. */
import {
  A_BOOLEAN,
  checkArgument,
  checkOptions,
  withMethods,
} from '../common/model/check-arguments.ts'
import { type MeasuredNode, labelsOf, metricsFor, takeSnapshot } from './metrics.ts'
import type { Metric } from './metric.ts'

const A_MEASURED_NODE = withMethods('a node', 'stats')
const OPTIONS = { optional: { peers: A_BOOLEAN } }
const ESCAPED = /[\\"\n]/

/** Options for `metricsText`. */
export interface MetricsOptions {
  /** Adds seven metrics for each peer. Default: false. */
  readonly peers?: boolean | undefined
}

/**
 * Returns a node's metrics in the Prometheus text format, version 0.0.4.
 *
 * ```ts no-run
 * import { createServer } from 'node:http'
 * import { createNode, metricsText } from 'rx-cluster'
 *
 * const node = await createNode('cluster.json', 1)
 * const server = createServer((_, response) => {
 *   response.setHeader('content-type', 'text/plain; version=0.0.4; charset=utf-8')
 *   response.end(metricsText(node))
 * })
 * server.listen(9464, '127.0.0.1')
 * ```
 *
 * All values are read at the same moment, so `sent = delivered + dead + queued +
 * unacknowledged` always holds. Each call reads `stats()` once, and there is no overhead between
 * calls.
 *
 * A call that times out counts as failed at its caller and as cancelled at its provider, except
 * that the handler of a request to a pid runs on. On an idle NATS link, the round-trip time can be
 * 45 s old or absent.
 *
 * @param node the node to measure. A closed node reports its last values
 * @param options whether to include per-peer metrics
 */
export function metricsText(node: MeasuredNode, options: MetricsOptions = {}): string {
  checkArgument('metricsText', 'node', node, A_MEASURED_NODE)
  checkOptions('metricsText', options, OPTIONS)
  const snapshot = takeSnapshot(node)
  const ownLabels = labelsText(labelsOf(node)).slice(1)
  const families = metricsFor(options.peers ?? false).map((metric) => {
    const name = prometheusName(metric)
    const samples = metric
      .read(snapshot)
      .map(
        ({ labels, suffix = '', value }) =>
          `${name}${suffix}{${ownLabels}${labelsText(labels)}} ${value}\n`,
      )
    return `# HELP ${name} ${metric.help}\n# TYPE ${name} ${metric.type}\n${samples.join('')}`
  })
  return families.join('')
}

/**
 * Returns the Prometheus name: underscores for dots, then the unit, then `_total` for a counter.
 */
function prometheusName({ name, type, unit }: Metric): string {
  const unitSuffix = unit === 's' ? '_seconds' : ''
  return `${name.replaceAll('.', '_')}${unitSuffix}${type === 'counter' ? '_total' : ''}`
}

/** Formats labels, with a comma in front of each. */
function labelsText(labels: Readonly<Record<string, string>> = {}): string {
  let text = ''
  for (const name of Object.keys(labels))
    text += `,${name}="${escapeLabel(labels[name] as string)}"`
  return text
}

/** Escapes a label value, since a name may contain quotes or backslashes. */
function escapeLabel(value: string): string {
  if (!ESCAPED.test(value)) return value
  return value.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n')
}
