/** The input of the rules that detect problems: the nodes' reports, and the Raft groups in them. */
import type { Pid } from '../common/model/pid.ts'
import type { NodeStatus, ReplicaSummary } from '../status/node-status.ts'

/** A node's state as an observer sees it. Only a node that is `up` has a status. */
export type NodeState =
  | 'up'
  | 'connecting'
  | 'down'
  | 'unresponsive'
  | 'not opted in'
  | 'no streams'
  | 'removed'
  | 'no data'

export interface NodeReport {
  readonly pid: Pid
  readonly state: NodeState
  readonly problem?: string | undefined
  /** How long the node has been absent, if that is known. */
  readonly ageMs?: number
  readonly status?: NodeStatus
}

/** Everything that one observer (a dashboard or a node) knows at one moment. */
export interface Evidence {
  readonly nodes: readonly NodeReport[]
  /** Each node's recent statuses, oldest first. */
  readonly recent: ReadonlyMap<Pid, readonly NodeStatus[]>
  /** Maps each duplicate pid to the endpoints of the processes that recently claimed it. */
  readonly claims: ReadonlyMap<Pid, readonly string[]>
  /** The members of the Raft groups seen earlier, keyed by group name. */
  readonly groups?: ReadonlyMap<string, readonly Pid[]>
  readonly nowMs: number
}

export interface Member extends ReplicaSummary {
  readonly pid: number
}

export interface Group {
  readonly name: string
  readonly leader: Member | undefined
  readonly members: readonly Member[]
  /** The pids of the members, including voters that do not report. */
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

export function groupsOf(nodes: readonly NodeReport[]): Group[] {
  const all = nodes.flatMap(
    ({ pid, status }) => status?.replicas.map((one) => ({ ...one, pid })) ?? [],
  )
  const groups = [...groupBy(all, ({ group }) => group)].map(([name, members]) => {
    // Prefer the highest term, because a deposed leader may still report itself as leader.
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

/** How often a node has started a job, and whether it runs the job now. */
export interface JobRuns {
  readonly pid: Pid
  readonly started: number
  readonly isRunning: boolean
}

/** Returns the runs of each job, keyed by job name. */
export function jobRuns(nodes: readonly NodeReport[]): Map<string, JobRuns[]> {
  const all = nodes.flatMap(({ pid, status }) => {
    const tallies = groupBy(status?.tallies ?? [], ({ type }) => type)
    const ended = new Map(tallies.get('job-ended')?.map(({ name, total }) => [name, total]))
    return (tallies.get('job-started') ?? []).map(({ name, total: started }) => {
      return { name, pid, started, isRunning: started > (ended.get(name) ?? 0) }
    })
  })
  return groupBy(all, ({ name }) => name)
}
