/** The leader, lag and locks of each group. */
import type { VNode } from 'preact'
import type { LockList } from '../../status/node-status.ts'
import { duration, percent, size } from '../../problems/format.ts'
import type { Group, Member } from '../../problems/evidence.ts'
import { type LockReport, NEARLY_FULL } from '../../raft/replication/admin/report.ts'
import { NodeName } from './hosts.tsx'
import { Badge, Panel, Scroll } from './parts.tsx'
import { type Column, Filter, Table, measure } from './table.tsx'

const LOCK_COLUMNS: readonly Column<LockReport>[] = [
  { title: 'Lock', value: ({ name }) => name },
  {
    title: 'Holder',
    value: ({ holder }) => holder ?? '?',
    show: ({ holder }) => (holder === null ? '?' : <NodeName pid={holder} />),
  },
  measure('Token', ({ token }) => token, String),
  measure('Held for', ({ heldMs }) => heldMs, duration),
  measure('Waiting', ({ waiting }) => waiting),
]

export function Groups({ groups }: { readonly groups: readonly Group[] }): VNode {
  return (
    <Panel title="Groups" note="Lag in log entries" tools={<Filter name="groups" />}>
      <Scroll>
        <div class="groups">
          {groups.map((group) => (
            <Replicas key={group.name} {...group} />
          ))}
        </div>
      </Scroll>
    </Panel>
  )
}

function Replicas({ name, leader, members, pids }: Group): VNode {
  const memberOf = (pid: number): Member | undefined => members.find((one) => one.pid === pid)
  const columns: Column<number>[] = [
    { title: 'Node', value: (pid) => pid },
    {
      title: 'Role',
      value: (pid) => memberOf(pid)?.role,
      show: (pid) => (pid === leader?.pid ? <b>leader</b> : (memberOf(pid)?.role ?? '–')),
    },
    {
      title: 'State',
      value: (pid) => memberOf(pid)?.state ?? 'no report',
      show: (pid) => <State member={memberOf(pid)} />,
    },
    measure('Lag', (pid) => {
      const member = memberOf(pid)
      return member && Math.max(member.lag, (leader?.earlierCommitIndex ?? 0) - member.appliedIndex)
    }),
  ]
  return (
    <article>
      <h3>
        {name}{' '}
        {leader ? (
          <span class="muted">
            leader {leader.pid}, term {leader.term}
          </span>
        ) : (
          <Badge tone="bad">no report from a leader</Badge>
        )}
        <Size store={(leader ?? members[0])?.store} />
      </h3>
      <Table name="groups" columns={columns} rows={pids} keyOf={(pid) => pid} />
      {leader?.locks && <Locks {...leader.locks} />}
    </article>
  )
}

function Size({ store }: Pick<Member, 'store'>): VNode | null {
  if (store === undefined) return null
  const { bytes, maxBytes } = store
  return (
    <span class={bytes >= NEARLY_FULL * maxBytes ? 'bad' : 'muted'}>
      {' '}
      · {size(bytes)} of {size(maxBytes)} ({percent((100 * bytes) / maxBytes)})
    </span>
  )
}

function State({ member }: { readonly member: Member | undefined }): VNode {
  if (member === undefined) return <Badge tone="quiet">no report</Badge>
  const { state, problem, warnings = [] } = member
  return (
    <p class="badges">
      <Badge tone={state === 'current' ? 'good' : 'warn'}>{state}</Badge>
      {warnings.map(({ type }) => (
        <Badge tone="warn">{type}</Badge>
      ))}
      {problem}
    </p>
  )
}

function Locks({ first, hasMore, blocking = [] }: LockList): VNode {
  if (first.length === 0) return <p class="muted">No lock is held.</p>
  const locks = [...new Map([...blocking, ...first].map((lock) => [lock.name, lock])).values()]
  return (
    <>
      <Table
        name="locks"
        filter="groups"
        columns={LOCK_COLUMNS}
        rows={locks}
        keyOf={({ name }) => name}
      />
      {hasMore && (
        <p class="muted">
          There are more: run <code>rx-cluster store locks</code>.
        </p>
      )}
    </>
  )
}
