/** Records each call's duration as it ends, because OpenTelemetry has no observable histogram. */
import type { Attributes, Histogram, Meter } from '@opentelemetry/api'
import { type CallMeter, DURATION_BOUNDS_MS } from '../services/flow/call-meters.ts'
import { findFlow } from '../services/flow/flow.ts'
import { type MeasuredNode, labelsOf } from '../observability/metrics.ts'
import { storeCallOf, storeMetersOf } from '../raft/replication/admin/store-meters.ts'
import { guarded } from './guarded.ts'
import { ATTRIBUTE, CALL_DURATION, SYSTEM } from './names.ts'

const BOUNDS_S = DURATION_BOUNDS_MS.filter(Number.isFinite).map((ms) => ms / 1_000)

/** @returns a function that stops recording */
export function recordDurations(node: MeasuredNode, meter: Meter): () => void {
  const meters = findFlow(node)?.meters
  if (meters === undefined) return () => {}
  const histograms = new Map<CallMeter['side'], Histogram>()
  const known = new Map<CallMeter, Attributes>()
  const record = (call: CallMeter, durationMs: number, code: string | undefined): void => {
    const { side, kind, name } = call
    const histogram = histograms.get(side) ?? createHistogram(meter, side)
    const attributes = known.get(call) ?? {
      ...labelsOf(node),
      kind,
      [ATTRIBUTE.rpcSystem]: SYSTEM,
      [ATTRIBUTE.rpcMethod]: name,
    }
    histograms.set(side, histogram)
    known.set(call, attributes)
    const all = code === undefined ? attributes : { ...attributes, [ATTRIBUTE.errorType]: code }
    histogram.record(durationMs / 1_000, all)
  }
  meters.onEnded = guarded(record, 'the duration of a call')
  const store = storeMetersOf(node)
  if (store !== undefined)
    store.onEnded = guarded(storeRecorder(node, meter), 'the duration of a call')
  return () => {
    meters.onEnded = undefined
    if (store !== undefined) store.onEnded = undefined
  }
}

function storeRecorder(
  node: MeasuredNode,
  meter: Meter,
): (call: CallMeter, durationMs: number) => void {
  let histogram: Histogram | undefined
  const known = new Map<CallMeter, Attributes>()
  return (call, durationMs) => {
    histogram ??= meter.createHistogram('rx_cluster.store.call.duration', {
      description: 'The duration of store calls',
      unit: 's',
      advice: { explicitBucketBoundaries: BOUNDS_S },
    })
    const attributes = known.get(call) ?? { ...labelsOf(node), ...storeCallOf(call.name) }
    known.set(call, attributes)
    histogram.record(durationMs / 1_000, attributes)
  }
}

function createHistogram(meter: Meter, side: CallMeter['side']): Histogram {
  return meter.createHistogram(CALL_DURATION[side], {
    description: `The duration of ${side === 'caller' ? 'outgoing' : 'incoming'} calls`,
    unit: 's',
    advice: { explicitBucketBoundaries: BOUNDS_S },
  })
}
