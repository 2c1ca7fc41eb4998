/** The metrics of service calls and store calls. */
import type { CallStats } from '../common/model/stats.ts'
import { storeCallOf } from '../raft/replication/admin/store-meters.ts'
import type { Metric, Sample, Snapshot } from './metric.ts'

const OUTCOMES = ['succeeded', 'failed', 'cancelled'] as const

type Labelled = readonly [calls: CallStats, labels: Readonly<Record<string, string>>]

/** The metrics of service calls. They have no samples on a node without calls or handlers. */
export const CALL_METRICS: readonly Metric[] = metricsOf('', 'calls', ({ stats: { calls = [] } }) =>
  calls.map((one) => [one, { side: one.side, kind: one.kind, name: one.name }]),
)

/**
 * The metrics of store calls, without samples until a store is used. Store calls never count as
 * waiting.
 */
export const STORE_CALL_METRICS: readonly Metric[] = metricsOf(
  'store.',
  'store calls',
  ({ storeCalls }) => storeCalls.map((one) => [one, storeCallOf(one.name)]),
).filter(({ name }) => !name.endsWith('.waiting'))

function metricsOf(
  prefix: string,
  noun: string,
  select: (snapshot: Snapshot) => readonly Labelled[],
): readonly Metric[] {
  const metric = (
    type: Metric['type'],
    name: string,
    help: string,
    samplesOf: (calls: CallStats, snapshot: Snapshot) => readonly Sample[],
  ): Metric => ({
    name: `rx_cluster.${prefix}${name}`,
    type,
    help,
    read: (snapshot) =>
      select(snapshot).flatMap(([calls, labels]) =>
        samplesOf(calls, snapshot).map((one) => ({
          // Two spreads would take ten times as long, for each of thousands of samples.
          labels: Object.assign({}, labels, one.labels),
          suffix: one.suffix,
          value: one.value,
        })),
      ),
  })
  const capitalized = noun.replace(/^./, (first) => first.toUpperCase())
  return [
    metric('counter', 'calls', `Finished ${noun} by outcome`, (calls) =>
      OUTCOMES.map((outcome) => ({ labels: { outcome }, value: calls[outcome] })),
    ),
    metric('counter', 'call.errors', `Failed ${noun} by error code`, ({ errors }, { expected }) =>
      [...errors].map(([code, value]) => {
        return { labels: { code, ...(expected.has(code) && { expected: 'true' }) }, value }
      }),
    ),
    { ...metric('histogram', 'call.duration', `The duration of ${noun}`, histogramOf), unit: 's' },
    metric('gauge', 'calls.running', `${capitalized} that are running`, (one) => [
      { value: one.running },
    ]),
    metric('gauge', 'calls.waiting', `${capitalized} that are waiting to start`, (one) => [
      { value: one.waiting },
    ]),
  ]
}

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
