/** Reports the findings of `store status` for each Raft group as problems, and adds stuck locks. */
import type { Pid } from '../../common/model/pid.ts'
import type { LockReport } from '../../raft/replication/admin/report.ts'
import {
  type Finding,
  LOCK_BLOCKED_MS,
  type Survey,
  type Surveyed,
  diagnose,
  isMajority,
  membershipOf,
  warningsOf,
} from './survey.ts'
import { type Group, type Member, type NodeReport, groupsOf, hasFailed } from '../evidence.ts'
import type { Diagnosis } from '../problem.ts'

/** The replica states that resolve by themselves. */
const PASSING = new Set<string>(['starting', 'joining', 'behind', 'recovering', 'removed'])

export type GroupDetail = Readonly<
  | { cause: 'silent'; group: string }
  | { cause: 'unheard'; group: string; finding: Finding; reporters: readonly Pid[] }
  | { cause: 'finding'; group: string; finding: Finding }
  | { cause: 'slow-disks'; group: string; finding: Finding }
  | { cause: 'lock'; group: string; lock: LockReport }
>
type Found = Diagnosis<GroupDetail>

/** @param known the members of groups seen earlier, to detect a group that has stopped reporting */
export function diagnoseGroups(
  nodes: readonly NodeReport[],
  known: ReadonlyMap<string, readonly Pid[]> = new Map(),
): Found[] {
  const groups = groupsOf(nodes)
  const silent = [...known].filter(([name]) => !groups.some((one) => one.name === name))
  return [
    ...silent.map(([group, pids]): Found => {
      const detail = { cause: 'silent', group } as const
      return {
        type: 'no-leader',
        subject: group,
        cause: 'silent',
        tone: 'bad',
        pids,
        gravity: 2,
        detail,
      }
    }),
    ...groups.flatMap((group) => {
      const survey = surveyOf(group, nodes)
      // Skip unreachable nodes, which another rule reports.
      const findings = diagnose(survey).filter(({ type }) => type !== 'unreachable')
      // Skip the generic lock warning if the leader reports its locks, since `lockProblems` names
      // them.
      const locks = lockProblems(group)
      const warnings = warningsOf(survey).filter(
        ({ type }) => type !== 'lock-stuck' || !group.leader?.locks,
      )
      return [
        ...findings.map(
          (one) =>
            unheard(one, group, nodes) ??
            problemOf(one, group, PASSING.has(one.type) ? 'warn' : 'bad'),
        ),
        ...warningProblems(warnings, group),
        ...locks,
      ]
    }),
  ]
}

/**
 * Summarizes a group. A running member without a report is assumed to be as healthy as the best
 * one.
 */
function surveyOf({ name, members, pids, leader }: Group, nodes: readonly NodeReport[]): Survey {
  const best = leader ?? members.find(({ state }) => state === 'current') ?? (members[0] as Member)
  const surveyed = (member: Member): Surveyed => ({
    ...member,
    // Omit a diverged replica's text, as a precaution against showing its data.
    problem: member.state === 'diverged' ? undefined : member.problem,
    warnings: (member.warnings ?? []).map((one) => ({ problem: '', ...one })),
  })
  const all = [...new Set([...pids, ...(best.learners ?? [])])].map((pid): Surveyed => {
    const member = members.find((one) => one.pid === pid)
    if (member !== undefined) return surveyed(member)
    const node = nodes.find((one) => one.pid === pid)
    if (hasFailed(node?.state)) return { pid, state: 'unreachable' }
    if (node?.status !== undefined) return { pid, state: 'no-replica' }
    const { term, voters } = best
    const followed = leader?.pid ?? best.leader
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

/**
 * Weakens a `no-leader` finding to "these replicas have not heard from a leader". Unless a majority
 * reports, the other voters may well have one.
 */
function unheard(finding: Finding, group: Group, nodes: readonly NodeReport[]): Found | undefined {
  const { detail } = finding
  const isLeaderless = detail.cause === 'election' && detail.silentLeader === undefined
  if (!isLeaderless && detail.cause !== 'starting') return undefined
  const reporters = group.members.map(({ pid }) => pid)
  const isUnknown = ({ pid, state, status }: NodeReport): boolean =>
    group.pids.includes(pid) && status === undefined && !hasFailed(state)
  if (isLeaderless && (isMajority(reporters, group.pids) || !nodes.some(isUnknown)))
    return undefined
  return {
    ...problemOf(finding, group, 'bad'),
    cause: 'unheard',
    detail: { cause: 'unheard', group: group.name, finding, reporters },
  }
}

function problemOf(finding: Finding, { name: group, pids }: Group, tone: Found['tone']): Found {
  const { type, pid, ageMs } = finding
  const detail = { cause: 'finding', group, finding } as const
  const cause = type === 'no-leader' ? finding.detail.cause : undefined
  // An outage usually ends with an election, whatever its cause was.
  const gravity = cause === 'no-majority' ? 1 : undefined
  if (pid === undefined) return { type, subject: group, cause, tone, pids, ageMs, gravity, detail }
  return { type, subject: `${group} ${pid}`, name: group, tone, pids: [pid], ageMs, detail }
}

/**
 * Converts warnings to problems. Slow disks are merged into one, since members usually have similar
 * disks.
 */
function warningProblems(warnings: readonly Finding[], group: Group): Found[] {
  const all = warnings.map((one) => problemOf(one, group, 'warn'))
  const slow = all.filter(({ type }) => type === 'disk-slow')
  const finding = warnings.find(({ type }) => type === 'disk-slow')
  if (slow.length < 2 || finding === undefined) return all
  const together = {
    ...problemOf(finding, group, 'warn'),
    subject: group.name,
    pids: slow.flatMap(({ pids }) => pids),
    detail: { cause: 'slow-disks', group: group.name, finding },
  } as const
  return [...all.filter((one) => !slow.includes(one)), together]
}

function lockProblems({ name: group, leader }: Group): Found[] {
  return (leader?.locks?.blocking ?? [])
    .filter(({ blockedMs }) => blockedMs >= LOCK_BLOCKED_MS)
    .map((lock) => ({
      type: 'lock-stuck',
      subject: `${group} ${lock.name}`,
      name: group,
      tone: 'warn',
      pids: lock.holder === null ? [] : [lock.holder],
      ageMs: lock.blockedMs,
      detail: { cause: 'lock', group, lock },
    }))
}
