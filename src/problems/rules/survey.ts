/**
 * Diagnoses a Raft group from its replicas' reports, for `store status`, the dashboard and
 * `health`.
 */
import { areForeign } from '../../raft/consensus/raft/origin.ts'
import type { Pid } from '../../common/model/pid.ts'
import type { TallyReport } from '../../common/ports/facilities/tallies.ts'
import {
  NEARLY_FULL,
  type ReplicaReport,
  type ReplicaState,
  type ReplicaWarning,
  type StoreReport,
} from '../../raft/replication/admin/report.ts'

const WORKING = new Set<Surveyed['state']>([
  'current',
  'behind',
  'starting',
  'joining',
  'diverged',
  'stalled',
])
/** The states to report even if the group cannot commit. Other states are then mere symptoms. */
const FAULTS = new Set<Surveyed['state']>([
  'unreachable',
  'no-replica',
  'excluded',
  'failed',
  'diverged',
  'disk-full',
])

/** What is known about one node's replica. An unreachable one has only some fields. */
export interface Surveyed extends Partial<Omit<ReplicaReport, 'state' | 'store'>> {
  readonly pid: Pid
  readonly state: ReplicaState | 'unreachable' | 'no-replica'
  readonly store?: Partial<StoreReport> | undefined
  /** The recent event counters of the replica's node. */
  readonly tallies?: readonly TallyReport[] | undefined
}

/** The state of a Raft group, assembled from its replicas' reports. */
export interface Survey {
  readonly group: string
  readonly leader: Surveyed | undefined
  readonly voters: readonly Pid[]
  readonly learners: readonly Pid[]
  /** The replica state of every member, and of any other peer that was asked. */
  readonly nodes: readonly Surveyed[]
  /** The names of the other groups on these nodes. */
  readonly otherGroups: readonly string[]
}

/**
 * The facts of a finding. `canChange` is whether the group could remove or replace the member now.
 */
export type FindingDetail = Readonly<
  | { cause: 'member'; member: Surveyed; canChange: boolean; isUndecided: boolean }
  | { cause: 'foreign'; canChange: boolean }
  | { cause: 'warning'; warning: ReplicaWarning }
  | { cause: 'mismatch' | 'founding'; pids: readonly Pid[] }
  | { cause: 'store-full'; percent: number }
  | { cause: 'lock-stuck' | 'starting' }
  | { cause: 'split'; sides: readonly { pids: readonly Pid[]; term: number | undefined }[] }
  | { cause: 'stalled'; leader: Surveyed }
  | { cause: 'no-answer'; otherGroups: readonly string[] }
  | { cause: 'election'; silentLeader: Pid | undefined; waiting: Surveyed | undefined }
  | { cause: 'no-majority'; available: number; voters: number; hindrance?: Hindrance | undefined }
>

/** The replica states that can explain a missing quorum although enough voters are running. */
const HINDRANCES = ['disk-full', 'recovering'] as const
type Hindrance = (typeof HINDRANCES)[number]

/** Something that is wrong with a group, or with its replica at `pid`. */
export interface Finding {
  /** A state or a warning of a replica, or a condition of the group such as `no-leader`. */
  readonly type: string
  /** How long the condition has lasted, if a replica knows. */
  readonly ageMs?: number | undefined
  readonly pid?: Pid
  readonly detail: FindingDetail
}

/**
 * Returns the findings. A split brain or an outage of the group comes first. A healthy group has
 * none.
 */
export function diagnose(survey: Survey): Finding[] {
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
  const canChange = ofGroup === undefined
  const agreeing = nodes.filter(({ pid, state }) => voters.includes(pid) && state !== 'diverged')
  const isUndecided = !isMajority(agreeing, voters)
  const findings = members.flatMap((member): Finding[] => {
    const { pid, state, stateAgeMs: ageMs = absenceMs(survey, pid) } = member
    if (foreign.includes(member) || (canChange ? state === 'current' : !FAULTS.has(state)))
      return []
    const type = hasLostFolder(member) ? 'folder-missing' : state
    return [{ pid, type, ageMs, detail: { cause: 'member', member, canChange, isUndecided } }]
  })
  findings.push(...undecidedMismatch(members))
  const {
    bytes = 0,
    maxBytes = Infinity,
    fullAgeMs,
  } = leader?.store ?? nodes.find(({ store }) => store)?.store ?? {}
  if (bytes >= NEARLY_FULL * maxBytes) {
    // The limit is 0 if leases alone have filled the store.
    const percent = maxBytes === 0 ? 100 : Math.floor((100 * bytes) / maxBytes)
    const detail = { cause: 'store-full', percent } as const
    findings.push({ type: 'store-full', ageMs: fullAgeMs, detail })
  }
  const ofFolders = foreign.map(({ pid, stateAgeMs }): Finding => {
    const detail = { cause: 'foreign', canChange: canChange && voters.includes(pid) } as const
    return { pid, type: 'foreign', ageMs: stateAgeMs, detail }
  })
  const split = splitOf(survey)
  // In a split brain, blame no folder: only the operator knows which group is the right one.
  if (split !== undefined) return [split, ...findings]
  return [...(ofGroup === undefined ? [] : [ofGroup]), ...ofFolders, ...findings]
}

export function hasLostFolder({ warnings = [] }: Surveyed): boolean {
  return warnings.some(({ type }) => type === 'folder-missing')
}

/** How long a lock holder may keep others waiting before it is reported. */
export const LOCK_BLOCKED_MS = 8_000

/** Returns what needs attention although the replicas serve correctly. */
export function warningsOf({ nodes }: Survey): Finding[] {
  const blockedMs = Math.max(0, ...nodes.map(({ store }) => store?.lockBlockedMs ?? 0))
  const stuck: Finding = {
    type: 'lock-stuck',
    ageMs: Math.round(blockedMs),
    detail: { cause: 'lock-stuck' },
  }
  const ofReplicas = nodes.flatMap(({ pid, warnings = [] }) =>
    warnings
      // Skip the warnings that `diagnose` already reports.
      .filter(({ type }) => type !== 'state-mismatch' && type !== 'folder-missing')
      .map((warning): Finding => {
        const { type, ageMs } = warning
        return { pid, type, ageMs, detail: { cause: 'warning', warning } }
      }),
  )
  return blockedMs >= LOCK_BLOCKED_MS ? [...ofReplicas, stuck] : ofReplicas
}

/** Returns a finding if two members' states differ, and neither knows that it has diverged. */
function undecidedMismatch(members: readonly Surveyed[]): Finding[] {
  const serving = members.filter(({ state }) => state === 'current')
  for (const { pid, differsFrom = [], warnings } of serving) {
    const other = serving.find((one) => differsFrom.includes(one.pid))
    if (other === undefined) continue
    const ageMs = warnings?.find(({ type }) => type === 'state-mismatch')?.ageMs
    return [
      { type: 'state-mismatch', ageMs, detail: { cause: 'mismatch', pids: [pid, other.pid] } },
    ]
  }
  return []
}

/** Returns the nodes whose data folder belongs to a different bootstrap of the group. */
export function foreignNodes({ nodes, leader, voters }: Survey): readonly Surveyed[] {
  const { origin = [] } = leader ?? nodes.find((one) => `${one.voters}` === `${voters}`) ?? {}
  return nodes.filter(
    (one) =>
      one.state === 'foreign' || (one.state !== 'removed' && areForeign(origin, one.origin ?? [])),
  )
}

/** Detects a split brain: several leaders that each have their own majority. */
export function splitOf({ nodes }: Survey): Finding | undefined {
  const sides = nodes.flatMap(({ pid, role, term, voters = [] }) => {
    const own = nodes.filter(
      (one) => one.leader === pid && one.term === term && voters.includes(one.pid),
    )
    const pids = own.map((one) => one.pid)
    return role === 'leader' && isMajority(own, voters) ? [{ pids, term }] : []
  })
  return sides.length < 2 ? undefined : { type: 'split', detail: { cause: 'split', sides } }
}

/** Returns why the group cannot commit, or undefined if it can. */
export function outageOf(survey: Survey): Finding | undefined {
  const { leader, voters, nodes, otherGroups } = survey
  if (leader !== undefined && isMajority(workingOf(survey, voters), voters)) {
    if (leader.state !== 'stalled') return undefined
    const { pid, stateAgeMs: ageMs } = leader
    return { type: 'stalled', ageMs, pid, detail: { cause: 'stalled', leader } }
  }
  const type = 'no-leader'
  if (nodes.every(({ role }) => role === undefined)) {
    return { type, detail: { cause: 'no-answer', otherGroups } }
  }
  const ages = nodes.flatMap((one) => (one.state === 'current' ? [] : (one.stateAgeMs ?? [])))
  const ageMs = ages.length === 0 ? undefined : Math.min(...ages)
  const awaited = [...new Set(nodes.flatMap((one) => one.awaited ?? []))]
  if (awaited.length > 0 && nodes.every(({ term = 0 }) => term === 0)) {
    return { type, ageMs, detail: { cause: 'founding', pids: awaited } }
  }
  if (voters.length === 0) return { type, ageMs, detail: { cause: 'starting' } }
  const running = nodes.filter(
    ({ pid, state }) => voters.includes(pid) && (WORKING.has(state) || state === 'cut-off'),
  )
  if (isMajority(running, voters)) {
    const followed = running.find(({ state }) => state === 'current')?.leader
    const silentLeader = leader === undefined ? followed : undefined
    // Find a leaderless replica whose `problem` explains what the election is waiting for.
    const waiting = running.find(
      ({ state, problem }) => (state === 'cut-off' || state === 'starting') && problem,
    )
    return { type, ageMs, detail: { cause: 'election', silentLeader, waiting } }
  }
  const detail = { cause: 'no-majority', available: running.length, voters: voters.length } as const
  const hindrance = HINDRANCES.find((state) => {
    const hindered = nodes.filter((one) => voters.includes(one.pid) && one.state === state)
    return isMajority([...running, ...hindered], voters)
  })
  return { type, ageMs, detail: { ...detail, hindrance } }
}

/** Returns how long a node has been absent: the longest absence that any replica reports. */
function absenceMs({ nodes }: Survey, pid: Pid): number | undefined {
  const ages = nodes.flatMap(({ absences = [] }) => absences.filter(([one]) => one === pid))
  return ages.length === 0 ? undefined : Math.max(...ages.map(([, ageMs]) => ageMs))
}

/** Returns the subset of `pids` whose replicas follow the leader and store its entries. */
export function workingOf({ nodes, leader }: Survey, pids: readonly Pid[]): Pid[] {
  return nodes
    .filter((one) => pids.includes(one.pid) && WORKING.has(one.state))
    .filter((one) => leader !== undefined && one.leader === leader.pid)
    .map(({ pid }) => pid)
}

export function isMajority(some: readonly unknown[], all: readonly unknown[]): boolean {
  return 2 * some.length > all.length
}

/**
 * Returns the membership according to the leader with the most followers, or else the replica with
 * the highest commit index.
 */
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
