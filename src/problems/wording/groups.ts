/** The problem texts for Raft groups. Each names its group, since several may be shown. */
import { type NodesText, capitalized, duration, plural } from '../format.ts'
import type { Diagnosis, Wording } from '../problem.ts'
import type { GroupDetail } from '../rules/groups.ts'
import { phraseOf } from './survey.ts'

export function wordGroup(diagnosis: Diagnosis<GroupDetail>, nodes: NodesText): Wording {
  const { type, pids, detail } = diagnosis
  const { group } = detail
  const end = type === 'no-leader' ? ', so it cannot accept writes.' : '.'
  if (detail.cause === 'silent') {
    const text = `No replica of the group “${group}” is reporting${end}`
    return { text, next: 'Start its members.' }
  }
  if (detail.cause === 'lock') {
    const { name, holder, heldMs, waiting } = detail.lock
    const who = holder === null ? 'A node' : capitalized(nodes(holder))
    const text =
      `${who} has held the lock “${name}” in the store “${group}” for ${duration(heldMs)}. ` +
      `The lock has ${plural(waiting, 'waiter')}.`
    return { text, mark: 'holds a lock' }
  }
  const { finding } = detail
  const [owner, predicate, next] = phraseOf(finding, group)
  if (detail.cause === 'unheard') {
    const text = `On ${nodes(...detail.reporters)}, the group “${group}” has not heard from a leader, so it cannot accept writes there.`
    return { text, next: `${capitalized(next)}.` }
  }
  if (detail.cause === 'slow-disks') {
    const text = `The replicas of “${group}” on ${nodes(...pids)} have slow disks.`
    return { text, next: `${capitalized(next)}.`, mark: 'disk slow' }
  }
  const replica = `replica of “${group}” on ${nodes(...pids)}`
  const name = {
    group: `The group “${group}”`,
    store: `The store “${group}”`,
    replica: `The ${replica}`,
    'failed-replica': `The ${replica}`,
    leader: `The leading ${replica}`,
    '': `In the group “${group}”,`,
  }[owner]
  const facts = finding.detail
  const isCommand = facts.cause === 'member' && type === 'excluded' && facts.canChange
  const mark = facts.cause === 'warning' ? type.replaceAll('-', ' ') : `replica ${type}`
  return {
    text: `${name} ${predicate}${end}`,
    next: `${isCommand ? `Run ${next}` : capitalized(next)}.`,
    mark: finding.pid === undefined ? undefined : mark,
  }
}
