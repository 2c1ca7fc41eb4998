/** Reports a node's metrics to an OpenTelemetry meter. */
import type { Attributes, BatchObservableResult, Meter, Observable } from '@opentelemetry/api'
import { type MeasuredNode, labelsOf, metricsFor, takeSnapshot } from '../observability/metrics.ts'
import type { ClusterNode } from '../node/cluster-node.ts'
import { recordDurations } from './record-durations.ts'
import type { Metric } from '../observability/metric.ts'

/**
 * Creates an observable instrument for each counter and gauge. All are read from one snapshot at
 * each collection.
 *
 * OpenTelemetry repeats the last value of a series that is no longer reported, so a gauge's series
 * ends with a 0. A closed node is read once more, and then dropped.
 *
 * @returns a function that stops reporting
 */
export function observeMetrics(
  node: MeasuredNode & Pick<ClusterNode, 'closed'>,
  meter: Meter,
  peers: boolean,
): () => void {
  const instruments = metricsFor(peers)
    .filter(({ type }) => type !== 'histogram')
    .map((metric) => ({
      metric,
      instrument: createInstrument(meter, metric),
    }))
  const ownLabels = labelsOf(node)
  let gauges = new Map<string, readonly [Observable, Attributes]>()
  let isStopped = false
  let isClosed = false
  const observe = (result: BatchObservableResult): void => {
    const ended = gauges
    gauges = new Map()
    // Remove the callback later, because the SDK is iterating over its callbacks.
    if (isStopped) void Promise.resolve().then(remove)
    else {
      isStopped = isClosed
      const snapshot = takeSnapshot(node)
      for (const { metric, instrument } of instruments) {
        for (const { labels, value } of metric.read(snapshot)) {
          const attributes = { ...ownLabels, ...labels }
          result.observe(instrument, value, attributes)
          if (metric.type === 'gauge')
            gauges.set(metric.name + JSON.stringify(labels), [instrument, attributes])
        }
      }
    }
    for (const [key, [instrument, attributes]] of ended)
      if (!gauges.has(key)) result.observe(instrument, 0, attributes)
  }
  const observables = instruments.map(({ instrument }) => instrument)
  const remove = (): void => meter.removeBatchObservableCallback(observe, observables)
  meter.addBatchObservableCallback(observe, observables)
  const stopRecording = recordDurations(node, meter)
  const closed = node.closed.subscribe(() => (isClosed = true))
  return () => {
    closed.unsubscribe()
    stopRecording()
    isStopped = true
    if (gauges.size === 0) remove()
  }
}

function createInstrument(meter: Meter, { name, type, unit, help }: Metric): Observable {
  const options = { description: help, ...(unit === undefined ? {} : { unit }) }
  return type === 'counter'
    ? meter.createObservableCounter(name, options)
    : meter.createObservableGauge(name, options)
}
