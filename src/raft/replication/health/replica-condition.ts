/** The status of a replica, and what its operator sees of it. */
import { type ReplicaReport, type ReplicaState, stateOf } from '../admin/report.ts'
import { BehaviorSubject } from 'rxjs'
import type { ClusterError } from '../../../common/model/cluster-error.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Raft } from '../../consensus/raft/raft-state.ts'
import type { ReplicaProblems } from './replica-problems.ts'
import type { ReplicaReports } from './replica-reports.ts'
import type { ReplicaStatus } from '../../consensus/raft/status.ts'
import type { Standing } from './standing.ts'

/** The parts of a report that others know. */
export type ReportFigures = Omit<
  ReplicaReport,
  | keyof ReplicaStatus
  | 'state'
  | 'stateAgeMs'
  | 'leaderChanges'
  | 'commitIndex'
  | 'commitLag'
  | 'origin'
  | 'warnings'
  | 'differsFrom'
  | 'freeBytes'
> & { readonly leaderCommit: number }

/** The replica that is described. */
export interface ConditionSource {
  readonly pid: Pid
  readonly reports: ReplicaReports
  nowMs(): number
  /** Returns undefined until the storage is open. */
  raft(): Raft | undefined
  /** Returns undefined unless the replica runs. */
  problems(): ReplicaProblems | undefined
  figures(): ReportFigures
}

/** Keeps the status and the standing of one replica, and announces changes to its node's log. */
export class ReplicaCondition {
  readonly status = new BehaviorSubject<ReplicaStatus>({
    role: 'follower',
    term: 0,
    leader: undefined,
    isRecovering: false,
    isExcluded: false,
    awaited: [],
    voters: [],
    learners: [],
  })
  readonly standing = new BehaviorSubject<Standing>('starting')
  readonly #source: ConditionSource
  /** Why it has failed, and its status until then. */
  #failure: { readonly error: ClusterError; readonly status: ReplicaStatus } | undefined
  #announcedState: ReplicaState = 'starting'
  #stateSinceMs: number
  #leaderChanges = 0
  #stoodTerm = -1
  /** The latest term in which it has known a leader. */
  #ledTerm = -1

  constructor(source: ConditionSource) {
    this.#source = source
    this.#stateSinceMs = source.nowMs()
  }

  get hasFailed(): boolean {
    return this.#failure !== undefined
  }

  report(): ReplicaReport {
    const { error, status = this.status.value } = this.#failure ?? {}
    const { isExcluded: _, isRecovering: __, ...shown } = status
    const { commitIndex = 0, log, origin = [] } = this.#source.raft() ?? {}
    const { group, problem, leaderCommit, ...figures } = this.#source.figures()
    const problems = this.#source.problems()
    const state = this.#state
    return {
      group,
      state,
      stateAgeMs:
        state === this.#announcedState ? Math.round(this.#source.nowMs() - this.#stateSinceMs) : 0,
      problem: error
        ? `has failed with ${error.code}: ${error.message}`
        : (problems?.describe(state) ?? problem),
      warnings: problems?.warnings() ?? [],
      differsFrom: problems?.differsFrom ?? [],
      freeBytes: problems?.freeBytes,
      ...shown,
      origin,
      leaderChanges: this.#leaderChanges,
      commitIndex,
      commitLag: Math.max(commitIndex, log?.last.index ?? 0, leaderCommit) - commitIndex,
      ...figures,
    }
  }

  setStatus(status: ReplicaStatus): void {
    if (status.leader !== undefined && status.term !== this.#ledTerm) {
      this.#ledTerm = status.term
      this.#leaderChanges++
      this.#source.reports.count('leader-changed')
    }
    if (status.role === 'candidate' && status.term !== this.#stoodTerm) {
      this.#stoodTerm = status.term
      this.#source.reports.count('election')
    }
    this.status.next(status)
  }

  /** The status errors later, once the calls that wait have their errors. */
  setFailure(error: ClusterError): void {
    this.#failure = { error, status: { ...this.status.value, role: 'follower', leader: undefined } }
    this.announce()
  }

  announce(): void {
    if (this.#state !== this.#announcedState) this.#stateSinceMs = this.#source.nowMs()
    this.#announcedState = this.#state
    this.#source.reports.onReport(this.report())
  }

  announceNewState(): void {
    if (this.#state !== this.#announcedState) this.announce()
  }

  get #state(): ReplicaState {
    if (this.#failure !== undefined) return 'failed'
    const isDiskFull = this.#source.raft()?.disk === 'full'
    const { isDiverged = false, isStalled = false } = this.#source.problems() ?? {}
    return stateOf(this.#source.pid, this.standing.value, this.status.value, {
      isDiskFull,
      isDiverged,
      isStalled,
    })
  }
}
