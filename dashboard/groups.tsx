/** The leader, lag and locks of each group. */
import type { VNode } from 'preact'
import type { LockList } from '../src/dashboard/protocol.ts'
import { amount } from './format.ts'
import type { Group } from './model.ts'
import { Badge, Panel, Scroll, Table } from './parts.tsx'

export function Groups({ groups }: { readonly groups: readonly Group[] }): VNode {
  return (
    <Panel title="Groups" note="Lag in log entries">
      {groups.length === 0 ? (
        <p class="empty">No node reports a replica.</p>
      ) : (
        <Scroll>
          {groups.map((group) => (
            <Replicas key={group.name} {...group} />
          ))}
        </Scroll>
      )}
    </Panel>
  )
}

function Replicas({ name, leader, members, pids }: Group): VNode {
  return (
    <article>
      <h3>
        {name}{' '}
        {leader ? (
          <span class="muted">
            leader {leader.pid}, term {leader.term}
          </span>
        ) : (
          <Badge tone="bad">no leader reports</Badge>
        )}
      </h3>
      <Table texts={['Node', 'Role', 'State']} numbers={['Lag']}>
        {pids.map((pid) => {
          const member = members.find((one) => one.pid === pid)
          const tone = member === undefined ? 'quiet' : member.state === 'current' ? 'good' : 'warn'
          return (
            <tr>
              <th scope="row">{pid}</th>
              <td>{pid === leader?.pid ? <b>leader</b> : (member?.role ?? '–')}</td>
              <td>
                <Badge tone={tone}>{member?.state ?? 'no report'}</Badge> {member?.problem}
              </td>
              <td class="number">
                {amount(
                  member &&
                    Math.max(member.lag, (leader?.earlierCommitIndex ?? 0) - member.appliedIndex),
                )}
              </td>
            </tr>
          )
        })}
      </Table>
      {leader?.locks && <Locks {...leader.locks} />}
    </article>
  )
}

function Locks({ first, hasMore }: LockList): VNode {
  if (first.length === 0) return <p class="muted">No lock is held.</p>
  return (
    <>
      <Table texts={['Lock']} numbers={['Holder', 'Token', 'Waiting']}>
        {first.map(({ name, holder, token, waiting }) => (
          <tr>
            <th scope="row">{name}</th>
            {[holder ?? '?', token, waiting].map((value) => (
              <td class="number">{value}</td>
            ))}
          </tr>
        ))}
      </Table>
      {hasMore && (
        <p class="muted">
          There are more: run <code>rx-cluster store locks</code>.
        </p>
      )}
    </>
  )
}
