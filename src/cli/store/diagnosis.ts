/** Judges a survey: what is wrong with a group, and which changes are safe. */
import { areForeign } from '../../consensus/raft/origin.ts'
import { WARNING_ADVICE } from '../../replication/admin/advice.ts'
import type { Survey, Surveyed } from './survey.ts'
import type { Pid } from '../../model/pid.ts'
import { formatCount } from '../numbers.ts'

const NEARLY_FULL = 0.95
const SET_ASIDE = 'stop the node, move its folder aside, and restart it with an empty folder'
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

/** Something that is wrong, and what to do about it. */
export interface Finding {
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
    const { pid } = member
    return found === undefined ? [] : [{ pid, problem: `node ${pid} ${found[0]}`, next: found[1] }]
  })
  findings.push(...undecidedMismatch(members))
  const { bytes = 0, maxBytes = Infinity } = leader?.store ?? {}
  if (bytes >= NEARLY_FULL * maxBytes) {
    const problem = `the store has reached ${Math.floor((100 * bytes) / maxBytes)}% of its size limit`
    findings.push({ problem, next: 'delete keys, or raise maxStoreBytes on every replica' })
  }
  const ofFolders = foreign.map(({ pid }): Finding => {
    const action =
      voters.includes(pid) && ofGroup === undefined ? `, then: ${commandOf('replace', pid)}` : ''
    return {
      pid,
      problem: `node ${pid} has a folder from a different group`,
      next: `${SET_ASIDE}${action}`,
    }
  })
  const split = splitOf(survey)
  // Which of two serving groups is the right one, only the operator knows.
  if (split !== undefined) return [split, ...findings]
  return [...(ofGroup === undefined ? [] : [ofGroup]), ...ofFolders, ...findings]
}

/** Returns what needs attention although the replicas serve correctly. */
export function warningsOf({ nodes }: Survey): Finding[] {
  return nodes.flatMap(({ pid, warnings = [] }) =>
    warnings
      // A mismatch is a finding about the replica that is wrong.
      .filter(({ type }) => type !== 'state-mismatch')
      .map(({ type, problem }) => {
        const next = WARNING_ADVICE[type] ?? 'see its log'
        return { pid, problem: `node ${pid} ${problem}`, next }
      }),
  )
}

/** Returns a finding if two members differ and neither knows that it is the wrong one. */
function undecidedMismatch(members: readonly Surveyed[]): Finding[] {
  const serving = members.filter(({ state }) => state === 'current')
  for (const { pid, differsFrom = [] } of serving) {
    const other = serving.find((one) => differsFrom.includes(one.pid))
    if (other === undefined) continue
    return [{ problem: `nodes ${pid} and ${other.pid} have different states`, next: UNDECIDED }]
  }
  return []
}

/** Returns the nodes whose folder is of another founding than that of the group. */
function foreignNodes({ nodes, leader, voters }: Survey): readonly Surveyed[] {
  const { origin = [] } = leader ?? nodes.find((one) => `${one.voters}` === `${voters}`) ?? {}
  return nodes.filter(
    (one) =>
      one.state === 'foreign' || (one.state !== 'removed' && areForeign(origin, one.origin ?? [])),
  )
}

/** Returns a finding if several leaders each have a majority of their own. */
function splitOf({ group, nodes }: Survey): Finding | undefined {
  const serving = nodes.flatMap(({ pid, role, term, voters = [] }) => {
    const own = nodes.filter(
      (one) => one.leader === pid && one.term === term && voters.includes(one.pid),
    )
    const who = nodesText(own.map((one) => one.pid))
    return role === 'leader' && isMajority(own, voters) ? [`${who} in term ${term}`] : []
  })
  if (serving.length < 2) return undefined
  return {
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
    return { problem: `no replica of the group "${group}" answered`, next }
  }
  const awaited = [...new Set(nodes.flatMap((one) => one.awaited ?? []))]
  if (awaited.length > 0 && nodes.every(({ term = 0 }) => term === 0)) {
    const next = `start the missing nodes (${awaited.join(', ')}) with the same group and members`
    return { problem: 'the group is waiting for its founding members', next }
  }
  const running = nodes.filter(
    ({ pid, state }) => voters.includes(pid) && (WORKING.has(state) || state === 'cut-off'),
  )
  if (isMajority(running, voters)) {
    const followed = running.find(({ state }) => state === 'current')?.leader
    const isSilent = leader === undefined && followed !== undefined
    return {
      problem: isSilent
        ? `the leader, node ${followed}, is not responding`
        : 'the group has no leader',
      next: 'wait for the election; if this persists, check that the nodes can reach each other',
    }
  }
  return {
    problem: `the group has no majority (voters available: ${running.length} of ${voters.length})`,
    next:
      'restart the other voters; if their folders are lost, run "store recover" on a ' +
      'surviving folder',
  }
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
        commandOf && [`is ${state}`, 'let it catch up; if this persists, check its log and disk']
      )
  }
}

/** Why a change must not begin. */
export interface Objection {
  readonly reason: string
  /** Whether it may go away by itself within moments. */
  readonly mayPass?: boolean
}

/** Returns undefined if the group would keep a working majority throughout the change. */
export function objectionTo(survey: Survey, action: MemberAction, pid: Pid): Objection | undefined {
  const { group, voters, learners, nodes } = survey
  const outage = outageOf(survey)
  if (outage !== undefined) return { reason: `${outage.problem}: ${outage.next}`, mayPass: true }
  const isMember = voters.includes(pid) || learners.includes(pid)
  const target = nodes.find((one) => one.pid === pid)
  if (action !== 'remove' && foreignNodes(survey).some((one) => one === target)) {
    return {
      reason: `node ${pid} has a folder from a different group with the same name: ${SET_ASIDE}`,
    }
  }
  const split = splitOf(survey)
  if (split !== undefined) return { reason: `${split.problem}: ${split.next}` }
  const isRunning = target?.role !== undefined && target.state !== 'failed'
  const missing = `node ${pid} has no running replica of "${group}"`
  const notRunning = `${missing}${target?.problem === undefined ? '' : ` (${target.problem})`}`
  if (action === 'add') {
    if (isMember && target?.state === 'excluded') {
      return {
        reason: `node ${pid} is already a member, but has a new folder: use "member replace"`,
      }
    }
    if (isMember) return undefined
    const members = [...voters, pid].join(', ')
    const advice = `start its replica with an empty folder and { members: [${members}] }`
    if (!isRunning) return { reason: `${notRunning}: ${advice}`, mayPass: true }
    const isForeign = target.state === 'current'
    return isForeign
      ? { reason: `node ${pid} is in a different group with the same name: ${advice}` }
      : undefined
  }
  if (!isMember)
    return { reason: `node ${pid} is not a member (the voters are ${voters.join(', ')})` }
  const left = voters.filter((one) => one !== pid)
  if (left.length === 0) return { reason: `node ${pid} is the only voter` }
  const working = workingOf(survey, left)
  if (!isMajority(working, left)) {
    const away = nodesText(left.filter((one) => !working.includes(one)))
    const count = `only ${working.length} of the remaining ${formatCount(left.length, 'voter')} would be available`
    return {
      reason: `the group would lose its majority, because ${count}: repair or remove ${away} first`,
    }
  }
  if (action === 'remove') return undefined
  // The group drops a replacement that does not answer.
  if (!isRunning) return { reason: `${notRunning}: start it with an empty folder`, mayPass: true }
  if (target.state === 'excluded' || learners.includes(pid)) return undefined
  const reason =
    'only a member with a new folder (state "excluded") needs to be replaced, but ' +
    `node ${pid} is in state "${target.state}"`
  return { reason, mayPass: target.state === 'starting' }
}

/** Returns those of the pids whose replicas follow the leader and store its entries. */
export function workingOf({ nodes, leader }: Survey, pids: readonly Pid[]): Pid[] {
  return nodes
    .filter((one) => pids.includes(one.pid) && WORKING.has(one.state))
    .filter((one) => leader !== undefined && one.leader === leader.pid)
    .map(({ pid }) => pid)
}

function isMajority(some: readonly unknown[], all: readonly unknown[]): boolean {
  return 2 * some.length > all.length
}

function nodesText(pids: readonly Pid[]): string {
  return `${pids.length === 1 ? 'node' : 'nodes'} ${pids.join(', ')}`
}
