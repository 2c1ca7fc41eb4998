/** Rates, queues and round trips over time. */
import type { VNode } from 'preact'
import type { ClusterView, Measures } from '../server/view.ts'
import { Chart } from './chart.tsx'
import { useChoice } from './choices.tsx'
import { useNames } from './hosts.tsx'
import { Panel } from './parts.tsx'

/** The title of each chart, and its measures by label. */
const CHARTS: readonly (readonly [string, Readonly<Record<string, keyof Measures>>])[] = [
  ['Envelopes per second', { sent: 'sent', received: 'received' }],
  ['Queues', { 'in flight': 'inFlight' }],
  ['Round trip (ms)', { median: 'medianMs', slowest: 'slowestMs' }],
]

export function Traffic({ view }: { readonly view: ClusterView }): VNode {
  const [scope, setScope] = useChoice('traffic')
  const { label } = useNames()
  const hasNode = view.nodes.some(({ pid }) => pid === view.chosen)
  const points = hasNode && scope === 'node' ? view.chosenHistory : view.history
  const tools = ['', 'node'].map((value) => (
    <button aria-pressed={scope === value} onClick={() => setScope(value)}>
      {value ? `Node ${label(view.chosen)}` : 'All nodes'}
    </button>
  ))
  return (
    <Panel title="Traffic" note="On all channels" tools={hasNode && tools}>
      <div class="thirds">
        {CHARTS.map(([title, measures]) => (
          <Chart
            title={title}
            times={points.map(({ atMs }) => atMs)}
            series={Object.entries(measures).map(([label, key], index) => ({
              label,
              colour: index === 0 ? 'sent' : 'received',
              values: points.map((point) => point[key] ?? null),
            }))}
          />
        ))}
      </div>
    </Panel>
  )
}
