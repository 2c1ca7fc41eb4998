/** Reports a node's metrics to an OpenTelemetry meter. */
import type { BatchObservableResult, Meter, Observable } from '@opentelemetry/api'
import { type MeasuredNode, labelsOf, metricsFor, takeSnapshot } from '../observability/metrics.ts'
import { recordDurations } from './record-durations.ts'
import type { Metric } from '../observability/metric.ts'

/**
 * Creates an observable instrument for each counter and gauge. All are read from one snapshot at
 * each collection.
 *
 * @returns a function that stops reporting
 */
export function observeMetrics(node: MeasuredNode, meter: Meter, peers: boolean): () => void {
  const instruments = metricsFor(peers)
    .filter(({ type }) => type !== 'histogram')
    .map((metric) => ({
      metric,
      instrument: createInstrument(meter, metric),
    }))
  const ownLabels = labelsOf(node)
  const observe = (result: BatchObservableResult): void => {
    const snapshot = takeSnapshot(node)
    for (const { metric, instrument } of instruments) {
      for (const { labels, value } of metric.read(snapshot)) {
        result.observe(instrument, value, { ...ownLabels, ...labels })
      }
    }
  }
  const observables = instruments.map(({ instrument }) => instrument)
  meter.addBatchObservableCallback(observe, observables)
  const stopRecording = recordDurations(node, meter)
  return () => {
    stopRecording()
    meter.removeBatchObservableCallback(observe, observables)
  }
}

function createInstrument(meter: Meter, { name, type, unit, help }: Metric): Observable {
  const options = { description: help, ...(unit === undefined ? {} : { unit }) }
  return type === 'counter'
    ? meter.createObservableCounter(name, options)
    : meter.createObservableGauge(name, options)
}
