/** Judges a group by the reports of its replicas, for `store status`, the dashboard and `health`. */
import { areForeign } from '../../raft/consensus/raft/origin.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { TallyReport } from '../../common/ports/tallies.ts'
import { WARNING_ADVICE } from '../../raft/replication/admin/advice.ts'
import {
  NEARLY_FULL,
  type ReplicaReport,
  type ReplicaState,
  type StoreReport,
} from '../../raft/replication/admin/report.ts'

export const SET_ASIDE = 'stop the node, move its folder aside, and restart it with an empty folder'
const UNDECIDED =
  'check that all members run the same build and that apply() is deterministic; there is no ' +
  'majority to decide which state is correct'
const WORKING = new Set<Surveyed['state']>([
  'current',
  'behind',
  'starting',
  'joining',
  'diverged',
  'stalled',
])

/** A node's replica as far as it is known. An older release reports only some fields. */
export interface Surveyed extends Partial<Omit<ReplicaReport, 'state' | 'store'>> {
  readonly pid: Pid
  readonly state: ReplicaState | 'unreachable' | 'no-replica'
  readonly store?: Partial<StoreReport> | undefined
  /** What its node has counted lately. */
  readonly tallies?: readonly TallyReport[] | undefined
}

/** A group, seen from outside. */
export interface Survey {
  readonly group: string
  readonly leader: Surveyed | undefined
  readonly voters: readonly Pid[]
  readonly learners: readonly Pid[]
  /** All members and all peers, by pid. */
  readonly nodes: readonly Surveyed[]
  /** The other groups that those nodes have. */
  readonly otherGroups: readonly string[]
}

/** Something that is wrong, and what to do about it. */
export interface Finding {
  /** A state or a warning of a replica, or a condition of the group such as `no-leader`. */
  readonly type: string
  /** How long it has held, if a replica knows that. */
  readonly ageMs?: number | undefined
  readonly pid?: Pid
  readonly problem: string
  readonly next: string
}

/** A change of one member. */
export type MemberAction = 'add' | 'remove' | 'replace'

/** Returns the command line for a change. */
export type CommandOf = (action: MemberAction, pid: Pid) => string

/** Returns the findings, the gravest first. A healthy group has none. */
export function diagnose(survey: Survey, commandOf: CommandOf): Finding[] {
  const { leader, voters, learners, nodes } = survey
  const ofGroup = outageOf(survey)
  const awaited = nodes.flatMap((one) => one.awaited ?? [])
  const mayBeFounder = (pid: Pid): boolean => awaited.length === 0 || awaited.includes(pid)
  const members = nodes.filter(({ pid, state }) =>
    voters.length > 0
      ? voters.includes(pid) || learners.includes(pid)
      : (state === 'unreachable' && mayBeFounder(pid)) || state === 'failed',
  )
  const foreign = foreignNodes(survey)
  const findings: Finding[] = members.flatMap((member) => {
    if (foreign.includes(member)) return []
    const found = findingOf(member, survey, ofGroup === undefined ? commandOf : undefined)
    if (found === undefined) return []
    const { pid, state: type, stateAgeMs: ageMs = absenceMs(survey, pid) } = member
    return [{ pid, problem: `node ${pid} ${found[0]}`, next: found[1], type, ageMs }]
  })
  findings.push(...undecidedMismatch(members))
  const {
    bytes = 0,
    maxBytes = Infinity,
    fullAgeMs,
  } = leader?.store ?? nodes.find(({ store }) => store)?.store ?? {}
  if (bytes >= NEARLY_FULL * maxBytes) {
    const problem = `the store has reached ${Math.floor((100 * bytes) / maxBytes)}% of its size limit`
    const next = 'delete keys, or raise maxStoreBytes on every replica'
    findings.push({ problem, next, type: 'store-full', ageMs: fullAgeMs })
  }
  const ofFolders = foreign.map(({ pid, stateAgeMs }): Finding => {
    const action =
      voters.includes(pid) && ofGroup === undefined ? `, then: ${commandOf('replace', pid)}` : ''
    return {
      pid,
      problem: `node ${pid} has a folder from a different group`,
      next: `${SET_ASIDE}${action}`,
      type: 'foreign',
      ageMs: stateAgeMs,
    }
  })
  const split = splitOf(survey)
  // Which of two serving groups is the right one, only the operator knows.
  if (split !== undefined) return [split, ...findings]
  return [...(ofGroup === undefined ? [] : [ofGroup]), ...ofFolders, ...findings]
}

/** A holder that keeps others waiting for this long needs attention. */
export const LOCK_BLOCKED_MS = 8_000

/** Returns what needs attention although the replicas serve correctly. */
export function warningsOf({ nodes }: Survey): Finding[] {
  const blockedMs = Math.max(0, ...nodes.map(({ store }) => store?.lockBlockedMs ?? 0))
  const stuck: Finding = {
    problem: 'the store has a lock whose holder keeps others waiting',
    next: 'run "rx-cluster store locks"',
    type: 'lock-stuck',
    ageMs: Math.round(blockedMs),
  }
  const ofReplicas = nodes.flatMap(({ pid, warnings = [] }) =>
    warnings
      // A mismatch is a finding about the replica that is wrong.
      .filter(({ type }) => type !== 'state-mismatch')
      .map(({ type, problem, ageMs }) => {
        const next = WARNING_ADVICE[type] ?? 'see its log'
        return { pid, problem: `node ${pid} ${problem}`, next, type, ageMs }
      }),
  )
  return blockedMs >= LOCK_BLOCKED_MS ? [...ofReplicas, stuck] : ofReplicas
}

/** Returns a finding if two members differ and neither knows that it is the wrong one. */
function undecidedMismatch(members: readonly Surveyed[]): Finding[] {
  const serving = members.filter(({ state }) => state === 'current')
  for (const { pid, differsFrom = [], warnings } of serving) {
    const other = serving.find((one) => differsFrom.includes(one.pid))
    if (other === undefined) continue
    const problem = `nodes ${pid} and ${other.pid} have different states`
    const ageMs = warnings?.find(({ type }) => type === 'state-mismatch')?.ageMs
    return [{ problem, next: UNDECIDED, type: 'state-mismatch', ageMs }]
  }
  return []
}

/** Returns the nodes whose folder is of another founding than that of the group. */
export function foreignNodes({ nodes, leader, voters }: Survey): readonly Surveyed[] {
  const { origin = [] } = leader ?? nodes.find((one) => `${one.voters}` === `${voters}`) ?? {}
  return nodes.filter(
    (one) =>
      one.state === 'foreign' || (one.state !== 'removed' && areForeign(origin, one.origin ?? [])),
  )
}

/** Returns a finding if several leaders each have a majority of their own. */
export function splitOf({ group, nodes }: Survey): Finding | undefined {
  const serving = nodes.flatMap(({ pid, role, term, voters = [] }) => {
    const own = nodes.filter(
      (one) => one.leader === pid && one.term === term && voters.includes(one.pid),
    )
    const who = nodesText(own.map((one) => one.pid))
    return role === 'leader' && isMajority(own, voters) ? [`${who} in term ${term}`] : []
  })
  if (serving.length < 2) return undefined
  return {
    type: 'split',
    problem: `${serving.length} different groups are using the name "${group}": ${serving.join('; ')}`,
    next:
      'stop the nodes of the wrong group, and move their folders aside; if one group was ' +
      'recovered from the other, the recovered group has the higher term',
  }
}

/** Returns why the group cannot commit, if it cannot. */
export function outageOf(survey: Survey): Finding | undefined {
  const { group, leader, voters, nodes, otherGroups } = survey
  if (leader !== undefined && isMajority(workingOf(survey, voters), voters)) {
    if (leader.state !== 'stalled') return undefined
    return {
      type: 'stalled',
      ageMs: leader.stateAgeMs,
      pid: leader.pid,
      problem: `the leader, node ${leader.pid}, ${leader.problem}`,
      next: 'check the disks and logs of the followers; if they are healthy, restart the leader',
    }
  }
  if (nodes.every(({ role }) => role === undefined)) {
    const next =
      otherGroups.length > 0
        ? `pass --group with one of: ${otherGroups.join(', ')}`
        : 'check that the nodes are running with this config, and that --group is right'
    return { problem: `no replica of the group "${group}" answered`, next, type: 'no-leader' }
  }
  const ages = nodes.flatMap((one) => (one.state === 'current' ? [] : (one.stateAgeMs ?? [])))
  const ageMs = ages.length === 0 ? undefined : Math.min(...ages)
  const awaited = [...new Set(nodes.flatMap((one) => one.awaited ?? []))]
  if (awaited.length > 0 && nodes.every(({ term = 0 }) => term === 0)) {
    const next = `start the missing nodes (${awaited.join(', ')}) with the same group and members`
    return {
      problem: 'the group is waiting for its founding members',
      next,
      type: 'no-leader',
      ageMs,
    }
  }
  const running = nodes.filter(
    ({ pid, state }) => voters.includes(pid) && (WORKING.has(state) || state === 'cut-off'),
  )
  if (isMajority(running, voters)) {
    const followed = running.find(({ state }) => state === 'current')?.leader
    const isSilent = leader === undefined && followed !== undefined
    // A replica without a leader says what the election waits for.
    const waiting = running.find(({ problem }) => problem?.startsWith('has no leader'))
    const cause = waiting ? `; node ${waiting.pid} ${waiting.problem}` : ''
    return {
      type: 'no-leader',
      ageMs,
      problem: isSilent
        ? `the leader, node ${followed}, is not responding`
        : 'the group has no leader',
      next: `wait for the election; if this persists, check that the nodes can reach each other${cause}`,
    }
  }
  return {
    type: 'no-leader',
    ageMs,
    problem: `the group has no majority (voters available: ${running.length} of ${voters.length})`,
    next:
      'restart the other voters; if their folders are lost, run "store recover" on a ' +
      'surviving folder',
  }
}

/** Returns for how long the other replicas have missed a node. */
function absenceMs({ nodes }: Survey, pid: Pid): number | undefined {
  const ages = nodes.flatMap(({ absences = [] }) => absences.filter(([one]) => one === pid))
  return ages.length === 0 ? undefined : Math.max(...ages.map(([, ageMs]) => ageMs))
}

/** @param commandOf undefined while the group cannot change its members */
function findingOf(
  { pid, state, problem }: Surveyed,
  { nodes, voters }: Survey,
  commandOf: CommandOf | undefined,
): readonly [problem: string, next: string] | undefined {
  const orRemove = commandOf ? `; if it is gone for good: ${commandOf('remove', pid)}` : ''
  switch (state) {
    case 'current':
      return undefined
    case 'unreachable':
      return [`is unreachable (${problem})`, `start it or restore the connection${orRemove}`]
    case 'no-replica':
      return ['is running without its replica', `open the replica on that node${orRemove}`]
    case 'excluded':
      return [
        'has a folder that the group does not recognize',
        commandOf?.('replace', pid) ?? 'run "store member replace" once the group has a leader',
      ]
    case 'failed':
      return [`has a replica that ${problem}`, 'fix the cause, then restart the replica']
    case 'diverged': {
      const agreeing = nodes.filter((one) => voters.includes(one.pid) && one.state !== 'diverged')
      if (!isMajority(agreeing, voters)) return [`${problem}`, UNDECIDED]
      const replace = commandOf ? `, then: ${commandOf('replace', pid)}` : ''
      return [
        `${problem}`,
        'make sure it runs the same build as the others; if its state still differs, ' +
          `${SET_ASIDE}${replace}`,
      ]
    }
    case 'disk-full':
      return ['cannot write to its disk', 'free disk space or file descriptors on that node']
    case 'cut-off':
      return (
        commandOf && ['is not hearing from the leader', 'check its links to and from the leader']
      )
    default:
      return (
        commandOf && [
          problem?.startsWith('is receiving') ? problem : `is ${state}`,
          'let it catch up; if this persists, check its log and disk',
        ]
      )
  }
}

/** Returns those of the pids whose replicas follow the leader and store its entries. */
export function workingOf({ nodes, leader }: Survey, pids: readonly Pid[]): Pid[] {
  return nodes
    .filter((one) => pids.includes(one.pid) && WORKING.has(one.state))
    .filter((one) => leader !== undefined && one.leader === leader.pid)
    .map(({ pid }) => pid)
}

export function isMajority(some: readonly unknown[], all: readonly unknown[]): boolean {
  return 2 * some.length > all.length
}

export function nodesText(pids: readonly Pid[]): string {
  return `${pids.length === 1 ? 'node' : 'nodes'} ${pids.join(', ')}`
}

/** Believes the leader with the most followers, or else the replica that has committed most. */
export function membershipOf(
  nodes: readonly Surveyed[],
): Pick<Survey, 'leader' | 'voters' | 'learners'> {
  const followers = ({ pid }: Surveyed): number => nodes.filter((one) => one.leader === pid).length
  const [leader] = nodes
    .filter(({ role }) => role === 'leader')
    .sort((a, b) => followers(b) - followers(a) || (b.term ?? 0) - (a.term ?? 0))
  const [furthest] = nodes
    .filter(({ voters = [] }) => voters.length > 0)
    .sort((a, b) => (b.commitIndex ?? 0) - (a.commitIndex ?? 0))
  const { voters = [], learners = [] } = leader ?? furthest ?? {}
  return { leader, voters, learners }
}
