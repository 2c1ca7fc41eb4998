/** One line for each node. */
import type { VNode } from 'preact'
import type { ClusterView, NodeView } from '../src/cli/dashboard/view.ts'
import { amount, sum } from './format.ts'
import { hasFailed } from './model.ts'
import { Badge, Panel, Scroll, Table } from './parts.tsx'

const NUMBERS = ['Sent/s', 'Received/s', 'In flight', 'Round trip', 'Dead letters']
/** In a longer list, problems come first so that they need no scrolling. */
const IN_ORDER_MAX = 8

interface NodesProps {
  readonly view: ClusterView
  readonly chosen: number
  readonly choose: (pid: number) => void
}

export function Nodes({ view: { nodes }, chosen, choose }: NodesProps): VNode {
  const rank = ({ state }: NodeView): number => (hasFailed(state) ? 0 : state === 'up' ? 2 : 1)
  const rows = nodes.length > IN_ORDER_MAX ? nodes.toSorted((a, b) => rank(a) - rank(b)) : nodes
  return (
    <Panel title="Nodes" note="Choose one to see its messages">
      <Scroll>
        <Table texts={['Node', 'State']} numbers={NUMBERS}>
          {rows.map(({ pid, state, problem, status, measures }) => (
            <tr key={pid} class={pid === chosen ? 'chosen' : ''}>
              <th scope="row">
                <label>
                  <input
                    type="radio"
                    name="node"
                    aria-label={`Node ${pid}`}
                    checked={pid === chosen}
                    onChange={() => choose(pid)}
                  />
                  {pid}
                </label>
              </th>
              <td>
                <Badge tone={state === 'up' ? 'good' : hasFailed(state) ? 'bad' : 'quiet'}>
                  {state}
                </Badge>
              </td>
              {status === undefined ? (
                <td colSpan={NUMBERS.length} class="muted">
                  {problem}
                </td>
              ) : (
                [
                  amount(measures?.sent),
                  amount(measures?.received),
                  amount(status.inFlight),
                  amount(measures?.medianMs, ' ms'),
                  amount(sum(status.deadCounts.map(({ count }) => count))),
                ].map((text) => <td class="number">{text}</td>)
              )}
            </tr>
          ))}
        </Table>
      </Scroll>
    </Panel>
  )
}
