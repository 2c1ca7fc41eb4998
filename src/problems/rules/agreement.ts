/** Detects nodes that disagree about who the members are, or about who runs a job. */
import type { Pid } from '../../common/model/pid.ts'
import type { JobReport, JobState } from '../../common/ports/facilities/job-subscribers.ts'
import type { MissingMember } from '../../common/ports/instance-view.ts'
import { type NodeReport, groupBy, hasFailed, jobRuns } from '../evidence.ts'
import type { Diagnosis } from '../problem.ts'

/**
 * How long a disagreement must last to be reported. Healthy nodes may disagree for up to 5 s while
 * an instance joins or a job moves.
 */
const SETTLE_MS = 10_000
/**
 * The names that many different jobs share, and that are therefore never reported as running twice.
 */
const SHARED_NAMES = new Set(['withLock', '_OTHER'])

export type AgreementDetail = Readonly<
  | { cause: 'sides'; sides: readonly (readonly Pid[])[] }
  | { cause: 'pairs'; pairs: readonly (readonly Pid[])[] }
  | { cause: 'missing'; members: readonly MissingMember[] }
  | { cause: 'job-twice' }
  | { cause: 'job-nowhere'; name: string; group: string; stopping: readonly Pid[] }
>
type Found = Diagnosis<AgreementDetail>
/** Records that a condition holds now, and returns whether it has held for `SETTLE_MS`. */
type Lasts = (difference: string) => boolean

/** Reports lasting disagreements between nodes. Call `compare` about once a second. */
export class Agreement {
  readonly #areInstances: boolean
  #sinceMs = new Map<string, number>()

  /** @param areInstances whether the nodes use `joinCluster`, and so must all know each other */
  constructor(areInstances: boolean) {
    this.#areInstances = areInstances
  }

  compare(nodes: readonly NodeReport[], nowMs: number): Found[] {
    const before = this.#sinceMs
    this.#sinceMs = new Map()
    const lasts: Lasts = (difference) => {
      const sinceMs = before.get(difference) ?? nowMs
      this.#sinceMs.set(difference, sinceMs)
      return nowMs - sinceMs >= SETTLE_MS
    }
    const ofJobs = [...doubledJobs(nodes, lasts), ...idleJobs(nodes, lasts)]
    return [...(this.#areInstances ? split(nodes, lasts) : []), ...ofJobs]
  }
}

/**
 * Returns one problem for all missing members. A member that still reports is left to `split`,
 * unless it refuses the connection.
 */
export function missingMembers(nodes: readonly NodeReport[]): Found[] {
  const reporting = new Set(nodes.map(({ pid, status }) => status && pid))
  const missed = nodes.flatMap(({ pid: by, status }) =>
    (status?.missing ?? [])
      .filter(({ pid, isRefusing }) => isRefusing || pid === undefined || !reporting.has(pid))
      .map((member) => ({ by, member })),
  )
  if (missed.length === 0) return []
  const members = [...new Map(missed.map(({ member }) => [member.endpoint, member])).values()]
  const pids = [...new Set(missed.map(({ by }) => by))]
  const ageMs = Math.max(...members.map((member) => member.ageMs))
  const detail = { cause: 'missing', members } as const
  const cause = members.some(({ isRefusing }) => isRefusing) ? 'refused' : 'unreachable'
  return [{ type: 'members-missing', subject: 'cluster', cause, tone: 'bad', pids, ageMs, detail }]
}

function split(nodes: readonly NodeReport[], lasts: Lasts): Found[] {
  const reporting = nodes.filter(({ status }) => status !== undefined)
  const links = new Map(
    reporting.map(({ pid, status }) => [
      pid,
      new Map(status?.links.map(([to, state]) => [to, state])),
    ]),
  )
  const all = [...links.keys()]
  const statesOf = (a: Pid, b: Pid): (string | undefined)[] => [
    links.get(a)?.get(b),
    links.get(b)?.get(a),
  ]
  const areLinked = (a: Pid, b: Pid): boolean =>
    statesOf(a, b).every((one) => one && !hasFailed(one))
  // Report a pair only if a link is missing altogether, since a failed link has its own rule. The
  // timer already runs while the link is failed, so the split is reported as soon as the link is
  // dropped.
  const areApart = (a: Pid, b: Pid): boolean =>
    a < b && !areLinked(a, b) && lasts(`apart ${a} ${b}`) && statesOf(a, b).includes(undefined)
  const pairs = all.flatMap((a) => all.filter((b) => areApart(a, b)).map((b) => [a, b]))
  if (pairs.length === 0) return []
  const sides: Pid[][] = []
  const left = new Set(all)
  for (const first of left) {
    const side = new Set([first])
    for (const a of side) {
      left.delete(a)
      for (const b of left) if (areLinked(a, b)) side.add(b)
    }
    sides.push([...side])
  }
  const detail: AgreementDetail =
    sides.length > 1 ? { cause: 'sides', sides } : { cause: 'pairs', pairs }
  return found('cluster-split', 'cluster', [...new Set(pairs.flat())], detail)
}

function doubledJobs(nodes: readonly NodeReport[], lasts: Lasts): Found[] {
  const subscribers = groupBy(subscribersOf(nodes), ({ name }) => name)
  return [...jobRuns(nodes)].flatMap(([name, runs]) => {
    // Skip a name that is used in several stores, since each may have its own singleton.
    const groups = new Set(subscribers.get(name)?.map(({ group }) => group))
    if (groups.size > 1 || SHARED_NAMES.has(name)) return []
    // Count only lasting runs: nodes report at different moments, so short runs may not really
    // overlap.
    const pids = runs
      .filter(({ pid, started, isRunning }) => isRunning && lasts(`run ${pid} ${started} ${name}`))
      .map(({ pid }) => pid)
    return pids.length < 2 ? [] : found('job-runs-twice', name, pids, { cause: 'job-twice' })
  })
}

function idleJobs(nodes: readonly NodeReport[], lasts: Lasts): Found[] {
  const runs = jobRuns(nodes)
  const jobs = groupBy(subscribersOf(nodes), ({ group, name }) => `${group} ${name}`)
  return [...jobs].flatMap(([subject, all]) => {
    const { name, group } = all[0] as JobReport
    const pidsIn = (...states: JobState[]): Pid[] =>
      all.filter(({ state }) => states.includes(state)).map(({ pid }) => pid)
    const [idle, stopping] = [pidsIn('waiting', 'standby'), pidsIn('stopping')]
    // Unless a run is stopping, a standby subscriber implies an owner, even one that does not
    // report here.
    const owners = stopping.length > 0 ? pidsIn('running') : pidsIn('running', 'standby')
    if (owners.length > 0) return []
    // Restart the timer when a start count changes, since a short job can run between two reports.
    const starts = runs.get(name)?.map(({ started }) => started)
    if (idle.length === 0 || !lasts(`idle ${starts} ${subject}`)) return []
    const detail = { cause: 'job-nowhere', name, group, stopping } as const
    return found('job-runs-nowhere', subject, idle, detail).map((one) => ({ ...one, name }))
  })
}

function subscribersOf(nodes: readonly NodeReport[]): (JobReport & { readonly pid: Pid })[] {
  return nodes.flatMap(({ pid, status }) => status?.jobs?.map((job) => ({ ...job, pid })) ?? [])
}

function found(type: string, subject: string, pids: Pid[], detail: AgreementDetail): Found[] {
  return [{ type, subject, tone: 'bad', pids, ageMs: SETTLE_MS, detail }]
}
