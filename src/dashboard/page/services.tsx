/** The rate, errors and duration of each service's calls, in total and per node. */
import type { VNode } from 'preact'
import { amount, duration, percent } from '../../problems/format.ts'
import type { ChosenService, ClusterView, ServiceView } from '../server/view.ts'
import type { CallMeasures } from '../../problems/recent-calls.ts'
import { Chart } from './chart.tsx'
import { useChoice } from './choices.tsx'
import { NodeName, useNames } from './hosts.tsx'
import { Choice, Panel, Scroll, Words } from './parts.tsx'
import { type Column, Filter, Table, measure } from './table.tsx'

const COLOURS = 8
const SIDES = { provider: 'At providers', caller: 'At callers' } as const
const MEASURES: readonly Column<CallMeasures>[] = [
  measure('Calls/s', ({ perSecond }) => perSecond),
  measure(
    'Errors',
    ({ failedPercent }) => failedPercent,
    (value) => <span class={value ? 'bad' : ''}>{percent(value)}</span>,
  ),
  measure('p50', ({ p50Ms }) => p50Ms, duration),
  measure('p99', ({ p99Ms }) => p99Ms, duration),
  measure('Running', ({ running }) => running),
  measure('Waiting', ({ waiting }) => waiting),
]
const CHARTS = [
  ['Calls per second', 'perSecond', amount],
  ['Errors', 'failedPercent', percent],
  ['p50', 'p50Ms', duration],
  ['p99', 'p99Ms', duration],
] as const

export function Services({
  view: { services, service, problems },
}: {
  readonly view: ClusterView
}): VNode {
  const [wanted, choose] = useChoice('service')
  const { brief } = useNames()
  const chosen = wanted || (service?.key ?? '')
  const side = chosen.startsWith('caller') ? 'caller' : 'provider'
  const rank = ({ key }: ServiceView): number =>
    Number(!problems.some((one) => one.service === key))
  const rows = services
    .filter((one) => one.side === side)
    .sort((a, b) => rank(a) - rank(b) || a.name.localeCompare(b.name))
  const columns: Column<ServiceView>[] = [
    {
      title: 'Name',
      value: ({ name }) => name,
      show: ({ key, name }) => (
        <Choice group="service" label={name} isChosen={key === chosen} choose={() => choose(key)}>
          <Words text={name} />
        </Choice>
      ),
    },
    { title: 'Kind', value: ({ kind }) => kind },
    { title: 'Nodes', value: ({ pids }) => brief(pids) },
    ...MEASURES,
  ]
  const tools = (
    <>
      {Object.entries(SIDES).map(([one, label]) => (
        <button aria-pressed={one === side} onClick={() => choose(chosen.replace(/^\w*/, one))}>
          {label}
        </button>
      ))}
      <Filter name="services" />
    </>
  )
  return (
    <Panel title="Streams and services" note="Last 10 s" tools={tools}>
      {rows.length === 0 ? (
        <p class="empty">
          No node reports {side === 'caller' ? 'a call' : 'a stream or a handler'}.
        </p>
      ) : (
        <Scroll>
          <Table
            name="services"
            columns={columns}
            rows={rows}
            keyOf={({ key }) => key}
            isChosen={({ key }) => key === chosen}
          />
        </Scroll>
      )}
    </Panel>
  )
}

type NodeRow = ChosenService['nodes'][number]

export function Calls({
  service,
  times,
}: {
  readonly service: ChosenService
  readonly times: readonly number[]
}): VNode {
  const { label } = useNames()
  const { key, nodes } = service
  const [side, , ...name] = key.split(' ')
  const colourOf = (node: NodeRow): string => `line-${nodes.indexOf(node) % COLOURS}`
  const columns: Column<NodeRow>[] = [
    {
      title: 'Node',
      value: ({ pid }) => label(pid),
      show: (node) => (
        <>
          <i class="swatch" style={{ background: `var(--${colourOf(node)})` }} />
          <NodeName pid={node.pid} />
        </>
      ),
    },
    ...MEASURES,
    { title: 'Error codes', value: ({ codes }) => codes.join(', ') || undefined },
  ]
  const isSlow = ({ p99Ms }: NodeRow): number => Number((p99Ms ?? 0) > 1_000)
  const worstFirst = nodes.toSorted(
    (a, b) => (b.failedPercent ?? 0) - (a.failedPercent ?? 0) || isSlow(b) - isSlow(a),
  )
  const histories = nodes.map(
    (node) => [node, new Map(node.history.map((one) => [one.atMs, one]))] as const,
  )
  return (
    <Panel
      title={`Calls to ${name.join(' ')}`}
      note={`For each ${side}`}
      tools={<Filter name="calls" />}
    >
      <div class="calls">
        <Scroll>
          <Table name="calls" columns={columns} rows={worstFirst} keyOf={({ pid }) => pid} />
        </Scroll>
        <div class="quarters">
          {CHARTS.map(([title, field, format]) => (
            <Chart
              title={title}
              times={times}
              showsHighest
              format={format}
              series={histories.map(([node, points]) => ({
                label: `node ${label(node.pid)}`,
                colour: colourOf(node),
                values: times.map((atMs) => points.get(atMs)?.[field] ?? null),
              }))}
            />
          ))}
        </div>
      </div>
    </Panel>
  )
}
