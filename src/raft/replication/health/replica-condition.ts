/** The observable condition of a replica: its status, its report, its events and its warnings. */
import { type ReplicaReport, type ReplicaState, stateOf } from '../admin/report.ts'
import { BehaviorSubject, Subject } from 'rxjs'
import type { ClusterError } from '../../../common/model/cluster-error.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { Raft } from '../../consensus/raft/raft-state.ts'
import type { ReplicaProblems } from './replica-problems.ts'
import type { GroupMailbox, MessageProblem, ReplicaEvent } from '../replica.ts'
import { servicesBehind, servicesOf } from '../../../common/ports/node-services.ts'
import { systemEnvironment } from '../../../common/runtime/system.ts'
import { type ReplicaLogEvent, replicasOfNode } from '../admin/node-replicas.ts'
import type { ReplicaStatus } from '../../consensus/raft/status.ts'
import type { ReplicationState } from './replication-state.ts'

const COUNTED = [
  'leader-changed',
  'election',
  'message-ignored',
  'snapshot-failed',
  'state-mismatch',
  'state-repaired',
] as const

/** The fields of a report that other parts of the replica supply. */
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

/** Access to the replica whose condition is reported. */
export interface ConditionSource {
  readonly mailbox: GroupMailbox
  readonly group: string
  nowMs(): number
  /** Returns the Raft state, or undefined until the storage is open. */
  raft(): Raft | undefined
  /** Returns the problem tracker, or undefined before the storage is open and after a failure. */
  problems(): ReplicaProblems | undefined
  figures(): ReportFigures
}

/**
 * Writes changes to the node's log. If nobody subscribes to `events`, it also emits a warning for
 * each event that needs action.
 */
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
  readonly replicationState = new BehaviorSubject<ReplicationState>('starting')
  readonly events = new Subject<ReplicaEvent>()
  readonly #source: ConditionSource
  readonly #logEvents: Subject<ReplicaLogEvent>
  readonly #ignored = new Set<string>()
  readonly #warned = new Set<string>()
  /** Why the replica has failed, and the status to report from then on. */
  #failure: { readonly error: ClusterError; readonly status: ReplicaStatus } | undefined
  #announced: Partial<ReplicaReport> = { state: 'starting', voters: [] }
  #stateSinceMs: number
  #leaderChanges = 0
  #campaignTerm = -1
  /** The latest term in which the replica has known a leader. */
  #ledTerm = -1

  constructor(source: ConditionSource) {
    this.#source = source
    this.#logEvents = replicasOfNode(source.mailbox).logEvents
    this.#stateSinceMs = source.nowMs()
    for (const type of COUNTED) servicesOf(source.mailbox)?.tallies?.of(type, source.group)
  }

  get hasFailed(): boolean {
    return this.#failure !== undefined
  }

  report(): ReplicaReport {
    const { error, status = this.status.value } = this.#failure ?? {}
    const { isExcluded: _, isRecovering: __, ...shown } = status
    const { commitIndex = 0, log, origin = [], receiving } = this.#source.raft() ?? {}
    const { group, problem, leaderCommit, ...figures } = this.#source.figures()
    const problems = this.#source.problems()
    const state = this.#state
    return {
      group,
      state,
      stateAgeMs:
        state === this.#announced.state ? Math.round(this.#source.nowMs() - this.#stateSinceMs) : 0,
      problem: error
        ? `has failed with ${error.code}: ${error.message}`
        : (problems?.describe(state) ?? problem),
      errorCode: error?.code,
      isReceiving: receiving !== undefined,
      warnings: problems?.warnings() ?? [],
      differsFrom: problems?.differsFrom ?? [],
      freeBytes: problems?.freeBytes,
      blockedMs: problems?.blockedMs,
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
      this.#count('leader-changed')
    }
    if (status.role === 'candidate' && status.term !== this.#campaignTerm) {
      this.#campaignTerm = status.term
      this.#count('election')
    }
    this.status.next(status)
  }

  /**
   * Records a failure. The caller errors `status` later, after the pending calls have received
   * their errors.
   */
  setFailure(error: ClusterError): void {
    this.#failure = { error, status: { ...this.status.value, role: 'follower', leader: undefined } }
    this.announce()
  }

  /** Logs the changes of leader, members and state since the last call. */
  announce(): void {
    const { state, leader, voters } = this.#announced
    if (this.#state !== state) this.#stateSinceMs = this.#source.nowMs()
    const report = (this.#announced = this.report())
    const { group } = report
    if (report.leader !== leader) this.#logEvents.next({ type: 'leader', group, report })
    if (`${report.voters}` !== `${voters}`) this.#logEvents.next({ type: 'members', group, report })
    if (report.state !== state) this.#logEvents.next({ type: 'state', group, report })
  }

  announceNewState(): void {
    if (this.#state !== this.#announced.state) this.announce()
  }

  /**
   * Logs a warning, and also emits it as a process warning.
   * @param text a phrase that follows "the replica of GROUP"
   */
  warn(text: string): void {
    this.log(text)
    this.#print(text)
  }

  /** Logs a warning without emitting a process warning. */
  log(text: string): void {
    this.#logEvents.next({ type: 'warning', group: this.#source.group, text })
  }

  warnOnce(text: string): void {
    if (!this.#warned.has(text)) this.warn(text)
    this.#warned.add(text)
  }

  /** Warns that a promise that `apply` has returned was rejected. */
  onRejected(index: number, message: string): void {
    this.warn(
      `has an apply whose promise for entry ${index} was rejected (${message}): make apply synchronous`,
    )
  }

  onMissingFields(fields: readonly string[]): void {
    const names = `${fields.slice(0, 10).join(', ')}${fields.length > 10 ? ', …' : ''}`
    const advice =
      'replicas may diverge unless you raise machine.version and add these fields in migrate()'
    this.warnOnce(`has a state that lacks some fields returned by initial() (${names}): ${advice}`)
  }

  /**
   * Warns of a malformed state machine. One warning per process is enough, because all replicas of
   * a group run the same code.
   */
  onWrongForm(text: string): void {
    const { mailbox, group } = this.#source
    const services = servicesBehind(mailbox)
    if (services === undefined) return this.warn(text)
    this.log(text)
    services.errors.warnOnceInProcess(`${services.cluster} ${group} ${text}`, this.#sentence(text))
  }

  #sentence(text: string): string {
    return `node ${this.#source.mailbox.pid}: the replica of "${this.#source.group}" ${text}`
  }

  #print(text: string): void {
    const { warn } = servicesOf(this.#source.mailbox) ?? systemEnvironment
    warn?.(this.#sentence(text))
  }

  emit(event: ReplicaEvent): void {
    if (event.type !== 'message-ignored') this.#count(event.type)
    const text = this.events.observed ? undefined : warningOf(event)
    if (text !== undefined) this.#print(text)
    this.#logEvents.next({ ...event, group: this.#source.group })
    this.events.next(event)
  }

  /** Reports an ignored message, once per sender and reason. */
  onIgnored(pid: Pid, reason: MessageProblem): void {
    this.#count('message-ignored')
    const key = `${pid} ${reason}`
    if (this.#ignored.has(key)) return
    this.#ignored.add(key)
    this.emit({ type: 'message-ignored', pid, reason })
  }

  #count(type: (typeof COUNTED)[number]): void {
    servicesOf(this.#source.mailbox)?.tallies?.add(type, this.#source.group)
  }

  get #state(): ReplicaState {
    if (this.#failure !== undefined) return 'failed'
    const isDiskFull = this.#source.raft()?.disk === 'full'
    const { isDiverged = false, isStalled = false } = this.#source.problems() ?? {}
    return stateOf(this.#source.mailbox.pid, this.replicationState.value, this.status.value, {
      isDiskFull,
      isDiverged,
      isStalled,
    })
  }
}

const ADVICE: Partial<Record<MessageProblem, string>> = {
  'other-group':
    'whose folder belongs to a different group with the same name: run "rx-cluster store status"',
  'snapshot-damaged':
    'whose snapshot is damaged: check its disk, and let another member lead ("rx-cluster store transfer")',
  'other-members': 'which lists different members: give all founding members the same list',
}

function warningOf(event: ReplicaEvent): string | undefined {
  switch (event.type) {
    case 'state-mismatch':
      return (
        `has a different state than replica ${event.pid} at entry ` +
        `${event.index}${event.reason ? `: ${event.reason}` : ''}`
      )
    case 'state-repaired':
      return `replaced its state with a snapshot from replica ${event.pid}`
    case 'snapshot-failed':
      return `cannot compact its log for now (${event.error.message})`
    case 'message-ignored':
      return ADVICE[event.reason] && `is ignoring replica ${event.pid}, ${ADVICE[event.reason]}`
  }
}
