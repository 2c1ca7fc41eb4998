/** The metrics of calls, with the labels `side`, `kind` and `name`. */
import type { CallStats } from '../model/stats.ts'
import type { Metric, Sample } from './metric.ts'

const OUTCOMES = ['succeeded', 'failed', 'cancelled'] as const

/** They have no values at a node without calls and handlers. */
export const CALL_METRICS: readonly Metric[] = [
  ofCalls('counter', 'calls', 'Finished calls by outcome', (calls) =>
    OUTCOMES.map((outcome) => ({ labels: { outcome }, value: calls[outcome] })),
  ),
  ofCalls('counter', 'call.errors', 'Failed calls by error code', ({ errors }) =>
    [...errors].map(([code, value]) => ({ labels: { code }, value })),
  ),
  { ...ofCalls('histogram', 'call.duration', 'The duration of calls', histogramOf), unit: 's' },
  ofCalls('gauge', 'calls.running', 'Calls that are running', (one) => [{ value: one.running }]),
  ofCalls('gauge', 'calls.waiting', 'Calls that are waiting to start', (one) => [
    { value: one.waiting },
  ]),
]

function histogramOf({ durations, durationMs }: CallStats): readonly Sample[] {
  let total = 0
  const buckets = [...durations].map(([boundMs, count]): Sample => {
    const le = boundMs === Infinity ? '+Inf' : `${boundMs / 1_000}`
    return { suffix: '_bucket', labels: { le }, value: (total += count) }
  })
  return [
    ...buckets,
    { suffix: '_sum', value: durationMs / 1_000 },
    { suffix: '_count', value: total },
  ]
}

function ofCalls(
  type: Metric['type'],
  metric: string,
  help: string,
  samplesOf: (calls: CallStats) => readonly Sample[],
): Metric {
  return {
    name: `rx_cluster.${metric}`,
    type,
    help,
    read: ({ stats: { calls = [] } }) =>
      calls.flatMap((one) => {
        const { side, kind, name } = one
        return samplesOf(one).map((sample) => {
          return { ...sample, labels: { side, kind, name, ...sample.labels } }
        })
      }),
  }
}
