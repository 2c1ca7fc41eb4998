/** Formats the metrics of a node for Prometheus. */
import { A_BOOLEAN, checkArgument, checkOptions, withMethods } from '../model/check-arguments.ts'
import { type MeasuredNode, labelsOf, metricsFor, takeSnapshot } from './metrics.ts'
import type { Metric } from './metric.ts'

const A_MEASURED_NODE = withMethods('a node', 'stats')
const OPTIONS = { optional: { peers: A_BOOLEAN } }

/** Options of `metricsText`. */
export interface MetricsOptions {
  /** Adds the metrics of each peer: seven values per peer. Default: false. */
  readonly peers?: boolean | undefined
}

/**
 * Returns the metrics of a node in the text format 0.0.4 of Prometheus.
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
 * All values are of one moment: `sent = delivered + dead + queued + unacknowledged` holds in each
 * text. A call costs one `stats()`, and nothing is counted for it in between.
 *
 * @param node the node; one that has closed has its last values
 * @param options whether each peer has metrics of its own
 * @throws ClusterError `INVALID_ARGUMENT` for an argument that is not valid
 */
export function metricsText(node: MeasuredNode, options: MetricsOptions = {}): string {
  checkArgument('metricsText', 'node', node, A_MEASURED_NODE)
  checkOptions('metricsText', options, OPTIONS)
  const snapshot = takeSnapshot(node)
  const ownLabels = labelsOf(node)
  const families = metricsFor(options.peers ?? false).map((metric) => {
    const name = prometheusName(metric)
    const samples = metric
      .read(snapshot)
      .map(
        ({ labels, suffix = '', value }) =>
          `${name}${suffix}${labelsText({ ...ownLabels, ...labels })} ${value}\n`,
      )
    return `# HELP ${name} ${metric.help}\n# TYPE ${name} ${metric.type}\n${samples.join('')}`
  })
  return families.join('')
}

/** By the naming conventions of Prometheus: dots, then the unit, then `_total`. */
function prometheusName({ name, type, unit }: Metric): string {
  const unitSuffix = unit === 's' ? '_seconds' : ''
  return `${name.replaceAll('.', '_')}${unitSuffix}${type === 'counter' ? '_total' : ''}`
}

function labelsText(labels: Readonly<Record<string, string>>): string {
  const pairs = Object.entries(labels).map(([name, value]) => `${name}="${escapeLabel(value)}"`)
  return `{${pairs.join(',')}}`
}

/** A config may give a cluster any name. */
function escapeLabel(value: string): string {
  return value.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n')
}
