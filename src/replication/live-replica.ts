/** Connects the parts of a replica, from `openReplica` until it has closed. */
import {
  BehaviorSubject,
  Observable,
  ReplaySubject,
  type SchedulerLike,
  Subject,
  Subscription,
  concat,
  defer,
  filter,
  merge,
  map,
  switchMap,
  take,
  throwError,
  timer,
} from 'rxjs'
import {
  A_FUNCTION,
  A_PID,
  checkArgument,
  checkOptions,
  invalidArgument,
  oneOf,
} from '../model/check-arguments.ts'
import { type Applied, BORROWING_MACHINES, declaredVersion } from './state-machine.ts'
import { Applier, detached } from './applier.ts'
import { COMMAND_BYTES_MAX, blockBudget, messageLimitsOf } from './message-budget.ts'
import { ChangeRequests, checkChange } from './change-requests.ts'
import type {
  GroupMailbox,
  GroupMembers,
  MemberChange,
  ReadOptions,
  Replica,
  ReplicaEvent,
  ReplicaOptions,
  SnapshotSummary,
} from './replica.ts'
import { NONCES, Proposer } from './proposer.ts'
import type { ReplicaStatus } from '../consensus/raft/status.ts'
import type { Raft } from '../consensus/raft/raft-state.ts'
import { type Read, ReplicaReads } from './replica-reads.ts'
import { ReplicaDriver, type RunningReplica } from './replica-driver.ts'
import { defaultScheduler, systemRandom } from '../ports/system.ts'
import { type Membership, membershipOf, versionOf } from '../consensus/raft/membership.ts'
import { ClusterError } from '../model/cluster-error.ts'
import type { Index } from '../consensus/raft/raft-log.ts'
import { MemberPeers } from './member-peers.ts'
import type { Peers } from '../model/peer.ts'
import type { Pid } from '../model/pid.ts'
import type { RaftTuning } from '../consensus/raft/tuning.ts'
import { ReadOnlySubject } from '../operators/internal/read-only-subject.ts'
import { RelayedCommands } from './relayed-commands.ts'
import { ReplicaMonitor } from './replica-monitor.ts'
import { ReplicaReports } from './replica-reports.ts'
import type { Standing } from './standing.ts'
import type { Storage } from '../consensus/log/storage.ts'
import { closedForOthers } from './closed-for-others.ts'
import { groupChannel, servicesOf } from '../ports/node-services.ts'
import { handOver } from './hand-over.ts'
import { messagePack } from '../codec/message-pack.ts'
import { observation } from './replica-observer.ts'
import { promiseOf } from '../base/promise-of.ts'
import { tuningOf } from './replica-options.ts'
import { type ManagedStore, replicasOfNode } from './admin/node-replicas.ts'
import { type ReplicaReport, type ReplicaState, stateOf } from './admin/report.ts'
import { serveAdmin } from './admin/admin-requests.ts'
import { DEFAULT_LIMITS } from '../model/limits.ts'
import { replicasOf } from '../consensus/raft/membership.ts'
import { inSubscriberContext } from '../ports/subscriber-context.ts'

const SNAPSHOT_BYTES = 64 * 1024 * 1024
const CHANGE_OPTIONS = {
  optional: {
    add: { expected: 'an array of peers', accepts: Array.isArray },
    remove: { expected: 'an array of pids', accepts: Array.isArray },
    replace: { expected: 'an array of pids', accepts: Array.isArray },
  },
}
const READ_OPTIONS = { optional: { mode: oneOf('linearizable', 'lease', 'local') } }

/** A replica, with what other parts of the library use. */
export class OpenReplica<State, Command, Result> implements Replica<State, Command, Result> {
  readonly pid: Pid
  readonly group: string
  readonly status: ReadOnlySubject<ReplicaStatus>
  readonly peers: ReadOnlySubject<Peers>
  readonly applied: Observable<Applied<Command, Result>>
  readonly events: Observable<ReplicaEvent>
  /** Takes the commands of nodes without a replica. */
  readonly relayed: RelayedCommands
  /** Emits when the state is that of a snapshot, which no command has brought. */
  readonly restored = new Subject<void>()
  /** Counts the repairs that have begun: what was read before one may be wrong. */
  readonly repairs = new BehaviorSubject(0)
  /** Whether it keeps up with its group. Completes when the replica ends. */
  readonly standing: ReadOnlySubject<Standing>
  /** Set if the state machine is a store. */
  store: ManagedStore | undefined
  readonly #standing = new BehaviorSubject<Standing>('starting')
  readonly #tuning: RaftTuning
  readonly #scheduler: SchedulerLike
  readonly #options: ReplicaOptions<State, Command, Result>
  readonly #driver: ReplicaDriver
  readonly #applier: Applier<State, Command, Result>
  readonly #proposer: Proposer<Command, Result>
  readonly #status = new BehaviorSubject<ReplicaStatus>({
    role: 'follower',
    term: 0,
    leader: undefined,
    isRecovering: false,
    isExcluded: false,
    awaited: [],
    voters: [],
    learners: [],
  })
  readonly #mailbox: GroupMailbox
  readonly #peers: MemberPeers
  readonly #changes: ChangeRequests
  readonly #applied = new Subject<Applied<Command, Result>>()
  readonly #reports: ReplicaReports
  readonly #subscriptions = new Subscription()
  readonly #reads = new ReplicaReads({
    hasState: () => this.#end === undefined && this.hasState,
    refusal: () => this.#refusal,
    confirm: (read, mayUseLease) => this.#driver.read(read, mayUseLease),
  })
  /** Unsubscribed as soon as the replica begins to end. */
  readonly #life: Subscription
  #raft: Raft | undefined
  #monitor: ReplicaMonitor | undefined
  #removal: ClusterError | undefined
  /** Why it has failed, and its status until then. */
  #failure: { readonly error: ClusterError; readonly status: ReplicaStatus } | undefined
  #reportedState: ReplicaState = 'starting'
  #leaderChanges = 0
  /** The latest term in which it has known a leader. */
  #ledTerm = -1
  /** Why the replica has ended. */
  #end: ClusterError | undefined
  readonly #closed = new ReplaySubject<void>()
  #isClosing = false
  #isShutDown = false

  /** @param onEnding called once, when the replica fails or begins to close */
  constructor(
    mailbox: GroupMailbox,
    options: ReplicaOptions<State, Command, Result>,
    onEnding: () => void,
  ) {
    const { group, members, machine, random = systemRandom } = options
    const storage = options.storage as Storage
    const { scheduler = defaultScheduler } = options
    this.pid = mailbox.pid
    this.group = group
    this.#options = options
    this.#mailbox = mailbox
    this.#peers = new MemberPeers(mailbox.peers.value)
    this.#scheduler = scheduler
    this.#life = new Subscription(onEnding)
    this.#reports = new ReplicaReports(mailbox, group)
    this.standing = new ReadOnlySubject(this.#standing)
    this.peers = new ReadOnlySubject(this.#peers.merged)
    this.status = new ReadOnlySubject(this.#status)
    this.applied = inSubscriberContext(this.#applied)
    this.events = inSubscriberContext(this.#reports.events)
    const limits = messageLimitsOf(mailbox)
    const tuning = tuningOf(options, limits)
    this.#tuning = tuning
    const budget = blockBudget(limits, group)
    // The commands of a group of one do not travel.
    const alone = { ...budget, commandBytes: COMMAND_BYTES_MAX }
    const size = (): number => this.#raft?.log.membership.identities.size || members.length
    this.#proposer = new Proposer({
      ...{ group, scheduler, random },
      maxPending: options.maxPending,
      budget: () => (size() > 1 ? budget : alone),
      refusal: () => this.#removal,
      retryMs: 2 * tuning.electionTimeoutMs,
      propose: (proposals) => this.#driver.propose(proposals),
    })
    const { proposals } = this.#proposer
    this.relayed = new RelayedCommands((blocks) => this.#driver.propose(blocks), group, limits)
    const codec = messagePack({ ...DEFAULT_LIMITS, lendsBinaries: BORROWING_MACHINES.has(machine) })
    this.#applier = new Applier(machine, codec, {
      onSession: (nonce, index) => {
        proposals.onSession(nonce, index)
        this.relayed.onSession(nonce, index)
      },
      onNewCommand: (header, index, outcome) => {
        const { observer } = observation
        if (observer !== undefined) {
          const hash = this.#applier.hash()
          observer.applied(this.pid, group, header, index, { ...outcome, hash })
        }
        if (outcome.type === 'applied' && this.#applied.observed) {
          this.#applied.next(detached(outcome.applied))
        }
      },
      onCommand: (header, outcome) => {
        proposals.onCommand(header, outcome)
        this.relayed.onCommand(header, outcome)
      },
    })
    const { snapshotBytes = SNAPSHOT_BYTES } = options
    const channel = groupChannel(mailbox, 'raft', options.group)
    const environment = { mailbox: channel, limits, storage, scheduler, random }
    this.#changes = new ChangeRequests(
      (id, change) => this.#driver.change(id, change),
      scheduler,
      tuning.electionTimeoutMs,
      Math.floor(random() * NONCES),
    )
    const setup = { group, members, state: this.#applier, tuning, snapshotBytes, ...environment }
    this.#driver = new ReplicaDriver(setup, {
      onOpened: (running) => this.#onOpened(running),
      onMessage: (from, message) => this.#monitor?.judge.onMessage(from, message),
      onNote: (from, note) => this.#monitor?.onNote(from, note),
      onAdvanced: () => this.#monitor?.onAdvanced(),
      onReceiving: () => this.#monitor?.repair.stop(),
      onStatus: (status) => this.#onStatus(status),
      onReadable: (read) => (read as Read).serve(),
      onIgnored: (pid, reason) => this.#reports.onIgnored(pid, reason),
      onMembership: () => this.#updatePeers(),
      onChangeAnswered: (id, outcome, voters) => this.#changes.onAnswer(id, outcome, voters),
      onRestored: () => {
        this.#monitor?.check.onRestored()
        this.restored.next()
        proposals.onMissed()
        this.#onLeader(this.#status.value.leader !== undefined)
      },
      onSnapshotFailed: (error) => this.#reports.emit({ type: 'snapshot-failed', error }),
      onFailed: (error) => this.#onFailed(error),
    })
    // `peers` completes before `closed` emits, and would end what is added to its subscription.
    this.#subscriptions.add(mailbox.peers.subscribe(() => this.#updatePeers()))
    this.#subscriptions.add(closedForOthers(mailbox).subscribe(() => this.#shutDown()))
    servicesOf(mailbox)?.awaitRelease(this.#closed)
    replicasOfNode(mailbox).byGroup.set(group, this)
    serveAdmin(mailbox)
    this.#driver.open()
  }

  report(): ReplicaReport {
    const { error, status = this.#status.value } = this.#failure ?? {}
    const { isExcluded: _, isRecovering: __, ...shown } = status
    const { commitIndex = 0, log } = this.#raft ?? {}
    const judge = this.#monitor?.judge
    return {
      group: this.group,
      state: this.#condition,
      problem: error
        ? `has failed with ${error.code}: ${error.message}`
        : judge?.obstacle(this.#mailbox.peers.value),
      ...shown,
      version: this.version,
      supportedVersion: this.#tuning.version,
      leaderChanges: this.#leaderChanges,
      commitIndex,
      appliedIndex: this.#driver.appliedIndex,
      commitLag:
        Math.max(commitIndex, log?.last.index ?? 0, judge?.leaderCommit ?? 0) - commitIndex,
      ...this.#driver.syncTotals,
      pendingSyncMs: this.#driver.pendingSyncMs,
      store: this.store?.report(),
    }
  }

  get #condition(): ReplicaState {
    if (this.#failure !== undefined) return 'failed'
    return stateOf(this.pid, this.#standing.value, this.#status.value, this.#raft?.disk === 'full')
  }

  #announce(): void {
    this.#reportedState = this.#condition
    this.#reports.onReport(this.report())
  }

  #unlist(): void {
    const { byGroup } = replicasOfNode(this.#mailbox)
    if (byGroup.get(this.group) === this) byGroup.delete(this.group)
  }

  /** The state as it is, also while `hasState` is false. */
  get state(): State {
    return this.#applier.state
  }

  /** Whether local reads are served at once. */
  get hasState(): boolean {
    return this.#monitor?.judge.hasState ?? false
  }

  /** The version of the state machine at the last applied entry. */
  get version(): number {
    return versionOf(this.#applier.membership)
  }

  /** Tells the group from others of its name; undefined until version 2 is applied. */
  get founding(): number | undefined {
    return this.#applier.membership.founding
  }

  /** See `Proposer.commandBytesMax`. */
  get commandBytesMax(): number {
    return this.#proposer.commandBytesMax
  }

  /** Returns the present state as a snapshot has it. */
  saveState(): { readonly membership: Membership; readonly parts: Iterator<Uint8Array> } {
    return { membership: this.#applier.membership, parts: this.#applier.save() }
  }

  /** See `Proposer.upkeep`. */
  upkeep(command: Command): Observable<Applied<Command, Result>> {
    return this.#proposer.upkeep(command)
  }

  /** See `Proposer.submit`. */
  submit(command: Command): Observable<{ readonly result: Result }> {
    return this.#proposer.submit(command)
  }

  propose(command: Command): Observable<Applied<Command, Result>> {
    return inSubscriberContext(this.#proposer.propose(command))
  }

  read<T>(look: (state: State, index: Index) => T, options: ReadOptions = {}): Observable<T> {
    checkArgument('read', 'look', look, A_FUNCTION)
    checkOptions('read', options, READ_OPTIONS)
    const { mode = 'linearizable' } = options
    if (mode === 'lease' && this.#options.maxClockDrift === undefined) {
      const issue = 'mode: a lease needs the option maxClockDrift of openReplica, at every replica'
      throw invalidArgument('read', [issue])
    }
    const states = this.#reads.read(() => [this.state, this.#driver.appliedIndex] as const, mode)
    return inSubscriberContext(states).pipe(map(([state, index]) => look(state, index)))
  }

  change(change: MemberChange): Observable<GroupMembers> {
    checkOptions('change', change, CHANGE_OPTIONS)
    // The read makes sure that this replica knows the latest members.
    return this.read(() => this.#driver.membership).pipe(
      switchMap((membership = membershipOf([])) => {
        const checked = checkChange(change, membership, this.#mailbox.peers.value)
        return new Observable<GroupMembers>((subscriber) =>
          this.#changes.start(checked, (outcome) => {
            if (outcome instanceof ClusterError) {
              subscriber.error(outcome)
              return
            }
            subscriber.next({ voters: outcome })
            subscriber.complete()
          }),
        )
      }),
      inSubscriberContext,
    )
  }

  transfer(to?: Pid): Observable<Pid> {
    if (to !== undefined) checkArgument('transfer', 'to', to, A_PID)
    const refuse = throwError(() => this.#refusal)
    const transfer = handOver(to, {
      status: concat(this.#status, refuse),
      ask: () => this.#driver.transfer(to),
      waitMs: 3 * this.#tuning.electionTimeoutMs,
      scheduler: this.#scheduler,
    })
    return defer(() => (this.#refusal === undefined ? inSubscriberContext(transfer) : refuse))
  }

  snapshot(): Observable<SnapshotSummary> {
    return new Observable<SnapshotSummary>((subscriber) => {
      if (this.#end !== undefined) {
        subscriber.error(this.#end)
        return
      }
      this.#driver.snapshot((outcome) => {
        if (outcome instanceof ClusterError) {
          subscriber.error(this.#end ?? outcome)
          return
        }
        subscriber.next({ index: outcome.last.index, bytes: outcome.bytes })
        subscriber.complete()
      })
    }).pipe(inSubscriberContext)
  }

  close(): Promise<void> {
    return promiseOf(this.closing())
  }

  /** Closes the replica when it is subscribed to, and completes once the storage is closed. */
  closing(): Observable<void> {
    return defer(() => {
      this.#close()
      return this.#closed
    })
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** A leader hands over first, so that the others need not miss it. */
  #close(): void {
    this.#unlist()
    if (this.#isClosing) return
    this.#isClosing = true
    this.#life.unsubscribe()
    // The status of a failed replica is an error.
    const isLeader = this.#end === undefined && this.#status.value.role === 'leader'
    if (!isLeader || this.#status.value.voters.length < 2) {
      this.#shutDown()
      return
    }
    this.#end = this.#closedError()
    const isOver = this.#status.pipe(filter((status) => status.role !== 'leader'))
    const end = merge(isOver, timer(this.#tuning.electionTimeoutMs, this.#scheduler)).pipe(take(1))
    this.#subscriptions.add(end.subscribe(() => this.#shutDown()))
    this.#driver.transfer(undefined)
  }

  #closedError(): ClusterError {
    return new ClusterError('CLOSED', `the replica of ${this.group} is closed`)
  }

  #shutDown(): void {
    if (this.#isShutDown) return
    this.#isShutDown = true
    servicesOf(this.#mailbox)?.holdLinks(this, [])
    if (this.#failure === undefined) this.#unlist()
    this.#isClosing = true
    this.#finish(this.#closedError())
    this.#status.complete()
    this.#driver.close(this.hasState, () => {
      this.#closed.next()
      this.#closed.complete()
    })
  }

  /** Why calls that need the group fail. */
  get #refusal(): ClusterError | undefined {
    return this.#end ?? this.#removal
  }

  #onOpened(running: RunningReplica): void {
    const { machine } = this.#options
    const mayRepair = declaredVersion(machine) !== undefined
    if (!mayRepair && machine.version !== undefined) {
      this.#reports.warn('ignores machine.version: expected an integer from 1')
    }
    this.#raft = running.raft
    this.#monitor = new ReplicaMonitor(running, {
      // Until the first version entry, members may run code whose hash is another one.
      isCompared: () =>
        machine.hash !== undefined && (this.version > 1 || this.#tuning.version === 1),
      hash: () => this.#applier.hash(),
      mayRepair,
      onRepair: () => this.repairs.next(this.repairs.value + 1),
      peers: () => this.#mailbox.peers.value,
      onStanding: (standing) => this.#onStanding(standing),
      onEvent: (event) => this.#reports.emit(event),
      warn: (text) => this.#reports.warn(text),
    })
    this.#subscriptions.add(this.#monitor.ticks)
  }

  #onStanding(standing: Standing): void {
    if (this.#end !== undefined) return
    if (standing !== this.#standing.value) {
      this.#removal = undefined
      if (standing === 'removed') this.#onRemoved()
      else this.relayed.reopen()
      this.#standing.next(standing)
    }
    if (this.#condition !== this.#reportedState) this.#announce()
    this.#reads.serveLocal()
  }

  /** The replica runs on: it may be added again. */
  #onRemoved(): void {
    const problem = `replica ${this.pid} was removed from ${this.group}`
    const error = new ClusterError('REPLICA_REMOVED', `${problem}: use a member, or add it again`)
    this.#removal = error
    this.#proposer.proposals.abandon(error, { type: 'refused', error })
    // With this code, clients of every release turn to another member.
    this.relayed.close(new ClusterError('CLOSED', problem))
    this.#changes.onRemoved(this.#raft?.log.membership.voters ?? [], error)
    this.#reads.fail(error)
  }

  #updatePeers(): void {
    this.#peers.update(this.#mailbox.peers.value, this.#raft)
    // Followers send each other nothing, but an election must not wait for a connection.
    const replicas = this.#raft && !this.#isShutDown ? replicasOf(this.#raft.log.membership) : []
    servicesOf(this.#mailbox)?.holdLinks(this, replicas)
  }

  #onStatus(status: ReplicaStatus): void {
    const { leader, term } = this.#status.value
    if (status.leader !== undefined && status.term !== this.#ledTerm) {
      this.#ledTerm = status.term
      this.#leaderChanges++
    }
    this.#status.next(status)
    this.#monitor?.update()
    if (this.#end === undefined) this.#announce()
    if (status.leader !== leader || status.term !== term) {
      this.#onLeader(status.leader !== undefined)
    }
  }

  #onLeader(hasLeader: boolean): void {
    this.#proposer.proposals.onLeader(hasLeader)
    this.relayed.onLeader(hasLeader)
  }

  #onFailed(error: ClusterError): void {
    if (this.#end !== undefined) {
      this.#reports.warn(`failed while it was closing: ${error.message}`)
      return
    }
    const isObserved = this.#status.observed
    this.#failure = {
      error,
      status: { ...this.#status.value, role: 'follower', leader: undefined },
    }
    this.#announce()
    this.#finish(error)
    this.#status.error(error)
    if (!isObserved) this.#reports.warn(`ended: ${error.message}`)
    // Releases the folder. What a failed replica takes for committed is not saved.
    this.#monitor = undefined
    this.#shutDown()
  }

  #finish(error: ClusterError): void {
    this.#end ??= error
    this.#life.unsubscribe()
    this.#subscriptions.unsubscribe()
    this.#proposer.close(error)
    this.relayed.close(error)
    this.#changes.close(error)
    this.#reads.fail(error)
    this.#standing.complete()
    this.restored.complete()
    this.repairs.complete()
    this.#applied.complete()
    this.#reports.events.complete()
    this.#peers.merged.complete()
  }
}
