/** Turns what `store status` would say about each group into problems, and adds stuck locks. */
import type { Pid } from '../../common/model/pid.ts'
import { duration, plural } from './format.ts'
import {
  type Finding,
  LOCK_BLOCKED_MS,
  type Survey,
  type Surveyed,
  diagnose,
  membershipOf,
  warningsOf,
} from './group-findings.ts'
import { type Group, type Member, groupsOf, hasFailed } from './model.ts'
import type { NodeView, Problem } from './view.ts'

/** The states that pass by themselves. */
const PASSING = new Set<string>(['starting', 'joining', 'behind', 'recovering', 'removed'])
/** For a text that is a payload, or that an older release does not send. */
const REPLICA_TEXTS: Readonly<Record<string, string>> = {
  stalled: 'is not committing, although entries are waiting',
  diverged: 'has diverged: its state differs from the majority’s',
  failed: 'has stopped with an error',
  'snapshot-failed': 'cannot save a snapshot',
}

/** @param known the members of groups that no node may report any more */
export function groupProblems(
  nodes: readonly NodeView[],
  known: ReadonlyMap<string, readonly Pid[]> = new Map(),
): Problem[] {
  const groups = groupsOf(nodes)
  const silent = [...known].filter(([name]) => !groups.some((one) => one.name === name))
  return [
    ...silent.map(([name, pids]): Problem => {
      const text = `No replica of the group “${name}” is reporting, so it cannot accept writes.`
      return { type: 'no-leader', about: name, tone: 'bad', pids, text, next: 'Start its members.' }
    }),
    ...groups.flatMap((group) => {
      const survey = surveyOf(group, nodes)
      const commandOf = (action: string, pid: Pid): string =>
        `rx-cluster store member ${action} <config> ${pid}`
      // An absent node has a sentence of its own.
      const findings = diagnose(survey, commandOf).filter(({ type }) => type !== 'unreachable')
      // A leader that reports its locks names them.
      const locks = lockProblems(group)
      const warnings = warningsOf(survey).filter(
        ({ type }) => type !== 'lock-stuck' || !group.leader?.locks,
      )
      return [
        ...findings.map((one) => problemOf(one, group, PASSING.has(one.type) ? 'warn' : 'bad')),
        ...warnings.map((one) => problemOf(one, group, 'warn')),
        ...locks,
      ]
    }),
  ]
}

/** A member that runs, but does not report, is taken to be as well as the best one that does. */
function surveyOf({ name, members, pids, leader }: Group, nodes: readonly NodeView[]): Survey {
  const best = leader ?? members.find(({ state }) => state === 'current') ?? (members[0] as Member)
  const surveyed = (member: Member): Surveyed => ({
    ...member,
    // Releases before 0.5.0 do not say whom a replica follows.
    leader:
      member.commitIndex === undefined && member.state !== 'cut-off' ? leader?.pid : member.leader,
    problem:
      member.state === 'diverged'
        ? REPLICA_TEXTS['diverged']
        : (member.problem ?? REPLICA_TEXTS[member.state]),
    warnings: (member.warnings ?? []).map((one) => {
      return { ...one, problem: one.problem ?? REPLICA_TEXTS[one.type] ?? one.type }
    }),
  })
  const all = [...new Set([...pids, ...(best.learners ?? [])])].map((pid): Surveyed => {
    const member = members.find((one) => one.pid === pid)
    if (member !== undefined) return surveyed(member)
    const node = nodes.find((one) => one.pid === pid)
    if (hasFailed(node?.state)) return { pid, state: 'unreachable' }
    if (node?.status !== undefined) return { pid, state: 'no-replica' }
    const { term, voters } = best
    const isOlder = best.commitIndex === undefined && best.state === 'current'
    const followed = leader?.pid ?? best.leader ?? (isOlder ? pid : undefined)
    if (followed === undefined) return { pid, state: 'cut-off', role: 'follower', term, voters }
    const role = followed === pid ? 'leader' : 'follower'
    return { pid, state: 'current', role, leader: followed, term, voters }
  })
  const membership = membershipOf(all)
  const followed = membership.leader?.pid
  return {
    group: name,
    ...membership,
    nodes: all.map((one) =>
      one.state === 'current' ? { ...one, leader: one.leader ?? followed } : one,
    ),
    otherGroups: [],
  }
}

function problemOf(finding: Finding, { name, pids }: Group, tone: Problem['tone']): Problem {
  const { type, pid, problem, next, ageMs } = finding
  const isWarning = tone === 'warn' && !PASSING.has(type)
  return {
    type,
    about: pid === undefined ? name : `${name} ${pid}`,
    tone,
    pids: pid === undefined ? pids : [pid],
    mark: pid === undefined ? undefined : isWarning ? type.replaceAll('-', ' ') : `replica ${type}`,
    text: `${sentenceOf(problem, name)}${type === 'no-leader' ? ', so it cannot accept writes' : ''}.`,
    next: `${next.startsWith('rx-cluster') ? `Run ${next}` : next.charAt(0).toUpperCase() + next.slice(1)}.`,
    ageMs,
  }
}

/** A finding does not name its group, because `store status` shows only one. */
function sentenceOf(problem: string, group: string): string {
  const [, noun, ofGroup] = /^the (group|store) (.*)$/s.exec(problem) ?? []
  if (ofGroup !== undefined) return `The ${noun} “${group}” ${ofGroup}`
  const [, pid, ofReplica] =
    /^node (\d+) (?:has a replica that )?(?!is running without)(.*)$/s.exec(problem) ?? []
  if (ofReplica !== undefined) return `The replica of “${group}” on node ${pid} ${ofReplica}`
  const [, leader, ofLeader] = /^the leader, node (\d+), (.*)$/s.exec(problem) ?? []
  if (ofLeader !== undefined)
    return `The leading replica of “${group}” on node ${leader} ${ofLeader}`
  return `In the group “${group}”, ${problem}`
}

function lockProblems({ name, leader }: Group): Problem[] {
  return (leader?.locks?.blocking ?? [])
    .filter(({ blockedMs = 0 }) => blockedMs >= LOCK_BLOCKED_MS)
    .map(({ name: lock, holder, heldMs, blockedMs: ageMs, waiting }): Problem => {
      const who = holder === null ? 'A node' : `Node ${holder}`
      const text =
        `${who} has held the lock “${lock}” in the store “${name}” for ${duration(heldMs)}. ` +
        `The lock has ${plural(waiting, 'waiter')}.`
      const pids = holder === null ? [] : [holder]
      return {
        type: 'lock-stuck',
        about: `${name} ${lock}`,
        tone: 'warn',
        pids,
        mark: 'holds a lock',
        text,
        ageMs,
      }
    })
}
