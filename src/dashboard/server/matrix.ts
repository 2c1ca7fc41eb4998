/** Computes the cells of the link matrix. */
import { hasFailed } from '../../problems/evidence.ts'
import { labelOf } from '../../problems/format.ts'
import type { ClusterView } from './view.ts'

export type LinkKind = 'up' | 'idle' | 'connecting' | 'down' | 'one-way' | 'unknown' | 'none'

export interface Cell {
  readonly kind: LinkKind
  readonly text: string
  /** Whether the link has failed although neither of its nodes is known to be down. */
  readonly isCut: boolean
}

/** Returns, for each node, how it sees every node. */
export function matrixOf({ nodes, problems }: ClusterView): Cell[][] {
  const split = new Set(problems.find(({ type }) => type === 'cluster-split')?.pids)
  const links = nodes.map(({ status }) => new Map(status?.links.map((link) => [link[0], link])))
  return nodes.map((from, row) =>
    nodes.map((to, column) => {
      const cell = (kind: LinkKind, text: string, isCut = false): Cell => {
        return {
          kind,
          isCut,
          text: `${labelOf(from.pid, from.host)} → ${labelOf(to.pid, to.host)}: ${text}`,
        }
      }
      if (from === to) return cell('none', 'itself')
      if (from.status === undefined) return cell('unknown', 'no report')
      const [, state, , , reason] = links[row]?.get(to.pid) ?? []
      if (state === undefined) {
        return cell(split.has(from.pid) && split.has(to.pid) ? 'down' : 'none', 'not a peer')
      }
      if (from.status.deadPaths?.some(({ pid }) => pid === to.pid))
        return cell('down', 'down for topics, services and jobs', true)
      if (state !== 'down' && state !== 'unresponsive') return cell(state, state)
      const isOneWay = links[column]?.get(from.pid)?.[1] === 'up'
      const text = `${state}${isOneWay ? ' one way' : ''}${reason ? ` (${reason})` : ''}`
      return cell(isOneWay ? 'one-way' : 'down', text, !hasFailed(to.state))
    }),
  )
}
