/** The table of nodes. */
import type { VNode } from 'preact'
import { duration, labelOf, sum } from '../../problems/format.ts'
import { hasFailed } from '../../problems/evidence.ts'
import type { ClusterView, NodeView } from '../server/view.ts'
import type { Problem } from '../../problems/problem.ts'
import { NodeName } from './hosts.tsx'
import { Badge, Choice, Panel, Scroll } from './parts.tsx'
import { type Column, Filter, Table, measure } from './table.tsx'

/**
 * With more nodes than this, those with problems are listed first, to be visible without scrolling.
 */
const IN_ORDER_MAX = 6

interface NodesProps {
  readonly view: ClusterView
  readonly chosen: number
  readonly choose: (pid: number) => void
}

export function Nodes({ view: { nodes, problems }, chosen, choose }: NodesProps): VNode {
  const marksOf = ({ pid }: NodeView): (readonly [string, Problem['tone']])[] => [
    ...new Map(
      problems.flatMap(({ pids, mark, tone }) =>
        mark && pids.includes(pid) ? [[mark, tone] as const] : [],
      ),
    ),
  ]
  const rank = (node: NodeView): number =>
    hasFailed(node.state) ? 0 : marksOf(node).length > 0 ? 1 : node.state === 'up' ? 3 : 2
  const rows = nodes.length > IN_ORDER_MAX ? nodes.toSorted((a, b) => rank(a) - rank(b)) : nodes
  const hasNames = nodes.some(({ status }) => status?.process?.name)
  const columns: Column<NodeView>[] = [
    {
      title: 'Node',
      value: ({ pid, host }) => labelOf(pid, host),
      show: ({ pid, host }) => (
        <Choice
          group="node"
          label={`Node ${labelOf(pid, host)}`}
          isChosen={pid === chosen}
          choose={() => choose(pid)}
        >
          <NodeName pid={pid} />
        </Choice>
      ),
    },
    {
      title: 'State',
      value: (node) => [...marksOf(node).map(([mark]) => mark), node.state].join(' '),
      show: (node) => {
        const { state } = node
        const marks = marksOf(node)
        const tone = state === 'up' ? 'good' : hasFailed(state) ? 'bad' : 'quiet'
        const badges =
          state === 'up' && marks.length > 0 ? marks : [[state, tone] as const, ...marks]
        return (
          <p class="badges">
            {badges.map(([text, own]) => (
              <Badge tone={own}>{text}</Badge>
            ))}
          </p>
        )
      },
    },
    {
      title: nodes.every(({ host }) => host) ? 'Name' : 'Host',
      value: ({ status }) =>
        status?.process && `${status.process.name ?? ''} ${status.process.host}`,
      show: ({ status, host: shown }) => {
        const { name, host = '–' } = status?.process ?? {}
        if (shown !== undefined) return name ?? '–'
        return (
          <>
            {name} <span class={name === undefined ? 'word' : 'word muted'}>{host}</span>
          </>
        )
      },
    },
    { title: 'Release', value: ({ status }) => status?.process?.release },
    measure('Uptime', ({ status }) => status?.process?.uptimeMs, duration),
    measure(
      'Memory',
      ({ status }) => status?.process?.rssBytes,
      (bytes) => (bytes ? `${Math.round(bytes / 2 ** 20)} MiB` : '–'),
    ),
    measure('Loop delay', ({ status }) => status?.process?.delayMs, duration),
    measure('Sent/s', ({ measures }) => measures?.sent),
    measure('Received/s', ({ measures }) => measures?.received),
    measure('In flight', ({ status }) => status?.inFlight),
    measure('Round trip', ({ measures }) => measures?.medianMs, duration),
    measure(
      'Dead letters',
      ({ status }) => status && sum(status.deadCounts.map(({ count }) => count)),
    ),
  ]
  return (
    <Panel title="Nodes" note="Choose one to see its messages" tools={<Filter name="nodes" />}>
      <Scroll>
        <Table
          name="nodes"
          columns={columns.filter(({ title }) => title !== 'Name' || hasNames)}
          rows={rows}
          keyOf={({ pid }) => pid}
          isChosen={({ pid }) => pid === chosen}
          noteOf={({ status, problem = '' }) => (status === undefined ? problem : undefined)}
        />
      </Scroll>
    </Panel>
  )
}
