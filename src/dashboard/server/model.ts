/** Combines the reports of single nodes into links and groups. */
import type { NodeView } from './view.ts'
import type { ReplicaSummary } from '../protocol.ts'

export type LinkKind = 'up' | 'idle' | 'connecting' | 'down' | 'one-way' | 'unknown' | 'none'

export interface Cell {
  readonly kind: LinkKind
  readonly text: string
  /** Whether the link has failed although both of its nodes run. */
  readonly isCut: boolean
}

export interface Member extends ReplicaSummary {
  readonly pid: number
}

export interface Group {
  readonly name: string
  readonly leader: Member | undefined
  readonly members: readonly Member[]
  /** Includes the voters that do not report. */
  readonly pids: readonly number[]
}

export function hasFailed(state: string | undefined): boolean {
  return state === 'down' || state === 'unresponsive'
}

export function groupBy<T, K>(values: readonly T[], keyOf: (value: T) => K): Map<K, T[]> {
  const groups = new Map<K, T[]>()
  for (const value of values) {
    const key = keyOf(value)
    if (groups.has(key)) groups.get(key)?.push(value)
    else groups.set(key, [value])
  }
  return groups
}

/** Returns, for each node, how it sees every node. */
export function matrixOf(nodes: readonly NodeView[]): Cell[][] {
  const links = nodes.map(({ status }) => new Map(status?.links.map((link) => [link[0], link])))
  return nodes.map((from, row) =>
    nodes.map((to, column) => {
      const cell = (kind: LinkKind, text: string, isCut = false): Cell => {
        return { kind, isCut, text: `${from.pid} → ${to.pid}: ${text}` }
      }
      if (from === to) return cell('none', 'itself')
      if (from.status === undefined) return cell('unknown', 'no report')
      const [, state, , , reason] = links[row]?.get(to.pid) ?? []
      if (state === undefined) return cell('none', 'not a peer')
      if (state !== 'down' && state !== 'unresponsive') return cell(state, state)
      const isOneWay = links[column]?.get(from.pid)?.[1] === 'up'
      const text = `${state}${isOneWay ? ' one way' : ''}${reason ? ` (${reason})` : ''}`
      return cell(isOneWay ? 'one-way' : 'down', text, !hasFailed(to.state))
    }),
  )
}

export function groupsOf(nodes: readonly NodeView[]): Group[] {
  const all = nodes.flatMap(
    ({ pid, status }) => status?.replicas.map((one) => ({ ...one, pid })) ?? [],
  )
  const groups = [...groupBy(all, ({ group }) => group)].map(([name, members]) => {
    // A deposed leader may not know it yet.
    const newest = members.toSorted((a, b) => b.term - a.term)
    const leader = newest.find(({ role, state }) => role === 'leader' && state !== 'failed')
    const pids = new Set([
      ...((leader ?? newest[0])?.voters ?? []),
      ...members.map(({ pid }) => pid),
    ])
    return { name, leader, members, pids: [...pids].sort((a, b) => a - b) }
  })
  return groups.sort((a, b) => a.name.localeCompare(b.name))
}
