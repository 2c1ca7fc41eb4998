/** The streams and requests that nodes serve. */
import type { VNode } from 'preact'
import type { NodeView } from '../src/cli/dashboard/view.ts'
import { amount, ranges, sum } from './format.ts'
import { groupBy } from './model.ts'
import { Panel, Scroll, Table } from './parts.tsx'

export function Services({ nodes }: { readonly nodes: readonly NodeView[] }): VNode {
  const all = nodes.flatMap(
    ({ pid, status }) => status?.services.map(([name, running]) => ({ pid, name, running })) ?? [],
  )
  const services = [...groupBy(all, ({ name }) => name)].sort(([a], [b]) => a.localeCompare(b))
  return (
    <Panel title="Streams and services">
      {all.length === 0 ? (
        <p class="empty">No node reports a stream or a handler.</p>
      ) : (
        <Scroll>
          <Table texts={['Name', 'Kind', 'Nodes']} numbers={['Running']}>
            {services.map(([name, providers]) => (
              <tr>
                <th scope="row">{name.slice(name.indexOf(' ') + 1)}</th>
                <td>{name.split(' ')[0]}</td>
                <td>{ranges(providers.map(({ pid }) => pid))}</td>
                <td class="number">{amount(sum(providers.map(({ running }) => running)))}</td>
              </tr>
            ))}
          </Table>
        </Scroll>
      )}
    </Panel>
  )
}
