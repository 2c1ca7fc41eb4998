/** The panels for topics and jobs. */
import type { VNode } from 'preact'
import type { TallyType } from '../../common/ports/facilities/tallies.ts'
import { jobRuns } from '../../problems/evidence.ts'
import { amount, sum } from '../../problems/format.ts'
import type { NodeView } from '../server/view.ts'
import { useNames } from './hosts.tsx'
import { Panel, Scroll } from './parts.tsx'
import { type Column, Filter, Table, measure } from './table.tsx'

interface Props {
  readonly nodes: readonly NodeView[]
}

/** The counter totals, keyed by counter type and name, and then by pid. */
type Totals = Map<string, Map<number, number>>

const NOTE = 'Since the start of each node'
const DROPPED =
  'Dropped counts the messages that listeners were told they had missed. It omits losses ' +
  'without a count, as in a crash or on a retained topic.'
const badIfAny = (value: number | null | undefined): VNode => (
  <span class={value ? 'bad' : ''}>{amount(value)}</span>
)

export function Topics({ nodes }: Props): VNode {
  const totals = totalsOf(nodes)
  const { list } = useNames()
  const pidsOf = (key: string): string => list([...(totals.get(key)?.keys() ?? [])]) || '–'
  const columns: Column<string>[] = [
    { title: 'Topic', value: (name) => name },
    { title: 'Publishers', value: (name) => pidsOf(`published ${name}`) },
    { title: 'Listeners', value: (name) => pidsOf(`heard ${name}`) },
    measure('Published', (name) => total(totals, `published ${name}`)),
    measure('Delivered', (name) => total(totals, `heard ${name}`)),
    measure('Dropped', (name) => total(totals, `missed ${name}`), badIfAny),
    measure('Rejected', (name) => total(totals, `rejected topic ${name}`), badIfAny),
  ]
  return (
    <List title="Topics" empty="No node reports a topic." columns={columns} rows={topicsOf(nodes)}>
      <p class="muted">{DROPPED}</p>
    </List>
  )
}

export function topicsOf(nodes: readonly NodeView[]): string[] {
  return namesOf(nodes, 'published', 'heard')
}

export function Jobs({ nodes }: Props): VNode {
  const totals = totalsOf(nodes)
  const { list } = useNames()
  const runs = jobRuns(nodes)
  const runningOn = (name: string): number[] =>
    (runs.get(name) ?? []).filter(({ isRunning }) => isRunning).map(({ pid }) => pid)
  const columns: Column<string>[] = [
    { title: 'Job', value: (name) => name },
    { title: 'Running on', value: (name) => list(runningOn(name)) || '–' },
    measure('Started', (name) => total(totals, `job-started ${name}`)),
    measure('Failed', (name) => total(totals, `job-failed ${name}`), badIfAny),
  ]
  const subscribed = nodes.flatMap(({ status }) => status?.jobs ?? []).map(({ name }) => name)
  const rows = [...new Set([...runs.keys(), ...subscribed])].sort()
  return <List title="Jobs" empty="No node has run a job." columns={columns} rows={rows} />
}

interface ListProps {
  readonly title: string
  readonly empty: string
  readonly columns: readonly Column<string>[]
  readonly rows: readonly string[]
  /** Shown below the rows, if there are any. */
  readonly children?: VNode
}

function List({ title, empty, columns, rows, children }: ListProps): VNode {
  const name = title.toLowerCase()
  return (
    <Panel title={title} note={NOTE} tools={<Filter name={name} />}>
      {rows.length === 0 ? (
        <p class="empty">{empty}</p>
      ) : (
        <Scroll>
          <Table name={name} columns={columns} rows={rows} keyOf={(row) => row} />
        </Scroll>
      )}
      {rows.length > 0 && children}
    </Panel>
  )
}

function totalsOf(nodes: readonly NodeView[]): Totals {
  const totals: Totals = new Map()
  for (const { pid, status } of nodes) {
    for (const { type, name, total: count } of status?.tallies ?? []) {
      const key = `${type} ${name}`
      totals.set(key, (totals.get(key) ?? new Map<number, number>()).set(pid, count))
    }
  }
  return totals
}

function total(totals: Totals, key: string): number {
  return sum([...(totals.get(key)?.values() ?? [])])
}

function namesOf(nodes: readonly NodeView[], ...types: readonly TallyType[]): string[] {
  const all = nodes.flatMap(({ status }) => status?.tallies ?? [])
  return [...new Set(all.filter(({ type }) => types.includes(type)).map(({ name }) => name))].sort()
}
