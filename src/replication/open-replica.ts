/** The creation function `openReplica`. */
import {
  BehaviorSubject,
  Observable,
  ReplaySubject,
  Subject,
  Subscription,
  defer,
  filter,
  first,
  firstValueFrom,
  map,
  merge,
  switchMap,
  take,
  throwError,
  timeout,
  timer,
} from 'rxjs'
import type { Mailbox } from '../ports/mailbox.ts'
import type { Peers } from '../model/peer.ts'
import type { Pid } from '../model/pid.ts'
import { ChangeRequests, type MemberChange, checkChange } from './change-requests.ts'
import { membershipOf } from '../consensus/raft/membership.ts'
import type {
  GroupMembers,
  ReadOptions,
  Replica,
  ReplicaEvent,
  ReplicaOptions,
  SnapshotSummary,
} from './replica.ts'
import {
  A_FUNCTION,
  A_PID,
  A_SCHEDULER,
  A_STRING,
  checkArgument,
  checkOptions,
  countFrom,
  invalidArgument,
  numberFrom,
  oneOf,
  withMethods,
} from '../model/check-arguments.ts'
import { type MessageProblem, ReplicaDriver } from './replica-driver.ts'
import { defaultScheduler, systemEnvironment, systemRandom } from '../ports/system.ts'
import { A_MAILBOX } from '../operators/internal/mailbox-rules.ts'
import type { Applied } from './state-machine.ts'
import { Applier } from './applier.ts'
import { ClusterError } from '../model/cluster-error.ts'
import { closedForOthers } from './closed-for-others.ts'
import type { Index } from '../consensus/raft/raft-log.ts'
import { NONCES, Proposer } from './proposer.ts'
import type { ReplicaStatus } from '../consensus/raft/raft-state.ts'
import type { Storage } from '../consensus/log/storage.ts'
import { RAFT_TUNING, type RaftTuning } from '../consensus/raft/tuning.ts'
import { RelayedCommands } from './relayed-commands.ts'
import { ReadOnlySubject } from '../operators/internal/read-only-subject.ts'
import { messagePack } from '../codec/message-pack.ts'
import { observation } from './replica-observer.ts'
import { groupChannel } from '../ports/node-services.ts'

const SNAPSHOT_BYTES = 64 * 1024 * 1024
/** Heartbeats per election timeout. Each takes an idle process some milliseconds. */
const HEARTBEATS = 4

const OPTIONS = {
  required: {
    group: A_STRING,
    members: { expected: 'an array of pids', accepts: Array.isArray },
    storage: withMethods("a storage, such as fileStorage('data/1')", 'open', 'write', 'read'),
    machine: withMethods('a state machine { initial, apply }', 'initial', 'apply'),
  },
  optional: {
    electionTimeoutMs: numberFrom({ min: 1 }),
    heartbeatMs: numberFrom({ min: 1 }),
    diskStallMs: numberFrom({ min: 1 }),
    maxClockDrift: numberFrom({ min: 0, max: 0.5 }),
    maxPending: countFrom({ min: 1 }),
    snapshotBytes: countFrom({ min: 1 }),
    scheduler: A_SCHEDULER,
    random: A_FUNCTION,
  },
}
const CHANGE_OPTIONS = {
  optional: {
    add: { expected: 'an array of peers', accepts: Array.isArray },
    remove: { expected: 'an array of pids', accepts: Array.isArray },
    replace: { expected: 'an array of pids', accepts: Array.isArray },
  },
}
const READ_OPTIONS = { optional: { mode: oneOf('linearizable', 'lease', 'local') } }

/** The part of a node that `openReplica` uses. */
export type GroupMailbox = Pick<Mailbox, 'pid' | 'inbox' | 'outbox' | 'links' | 'peers' | 'closed'>

/**
 * Opens this node's replica of a state machine. All replicas apply the same commands in the same
 * order, and a command that has a result survives the crash of any minority, and a power failure of
 * all.
 *
 * ```ts usage
 * const counter = openReplica(node, {
 *   group: 'counter',
 *   members: [1, 2, 3],
 *   storage: fileStorage('data/1'),
 *   machine: { initial: () => ({ value: 0 }), apply: (state, by: number) => (state.value += by) },
 * })
 * counter.propose(5).subscribe(({ result }) => console.log(result))
 * counter.read(({ value }) => value).subscribe(console.log)
 * ```
 *
 * The group is founded once, when all `members` run for the first time: `status` names those that
 * it awaits. After that a majority of them is enough. The replica uses the inbox of the node: while
 * that is paused, it takes no part.
 *
 * Source: Ongaro, "Consensus: Bridging Theory and Practice", Stanford 2014.
 *
 * @param mailbox a node; it stays open when the replica closes
 * @returns a replica that opens its storage. Its `status` errors with a `ClusterError` if that
 *   fails: `STORAGE_LOCKED`, `STORAGE_FOREIGN` and others
 * @throws ClusterError `INVALID_ARGUMENT` for an option that is not valid, and for `members` that
 *   are empty, name one twice, or lack this node. Nothing is written then
 */
export function openReplica<State, Command = unknown, Result = unknown>(
  mailbox: GroupMailbox,
  options: ReplicaOptions<State, Command, Result>,
): Replica<State, Command, Result> {
  checkArgument('openReplica', 'mailbox', mailbox, A_MAILBOX)
  checkOptions('openReplica', options, OPTIONS)
  const { heartbeatMs = 0, electionTimeoutMs = RAFT_TUNING.electionTimeoutMs } = options
  if (heartbeatMs >= electionTimeoutMs) {
    const issue = `heartbeatMs: expected less than electionTimeoutMs (${electionTimeoutMs})`
    throw invalidArgument('openReplica', [`${issue}, got ${heartbeatMs}`])
  }
  const { save, load } = options.machine
  if (typeof save !== typeof load) {
    throw invalidArgument('openReplica', ['machine: expected both save and load, or none of them'])
  }
  const problem = problemOfMembers(options.members, mailbox.pid)
  if (problem !== undefined) throw invalidArgument('openReplica', [`members: ${problem}`])
  return new OpenReplica(mailbox, options)
}

function problemOfMembers(members: readonly unknown[], pid: Pid): string | undefined {
  const invalid = members.find((member) => !A_PID.accepts(member))
  if (invalid !== undefined) return `expected pids, got ${String(invalid)}`
  const repeated = members.find((member, index) => members.indexOf(member) !== index)
  if (repeated !== undefined) return `${String(repeated)} is there twice`
  return members.includes(pid) ? undefined : `the pid of this node, ${pid}, is missing`
}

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
  readonly #peers: BehaviorSubject<Peers>
  readonly #changes: ChangeRequests
  readonly #applied = new Subject<Applied<Command, Result>>()
  readonly #events = new Subject<ReplicaEvent>()
  readonly #reported = new Set<string>()
  readonly #subscriptions = new Subscription()
  readonly #reads = new Set<Read<State>>()
  /** Why the replica has ended. */
  #end: ClusterError | undefined
  readonly #closed = new ReplaySubject<void>()
  #isClosing = false
  #isShutDown = false

  constructor(mailbox: GroupMailbox, options: ReplicaOptions<State, Command, Result>) {
    const { group, members, machine, random = systemRandom } = options
    const storage = options.storage as Storage
    const { scheduler = defaultScheduler } = options
    this.pid = mailbox.pid
    this.group = group
    this.#options = options
    this.#mailbox = mailbox
    this.#peers = new BehaviorSubject(mailbox.peers.value)
    this.peers = new ReadOnlySubject(this.#peers)
    this.status = new ReadOnlySubject(this.#status)
    this.applied = this.#applied.asObservable()
    this.events = this.#events.asObservable()
    const tuning = tuningOf(options)
    this.#proposer = new Proposer({
      ...{ group, scheduler, random },
      maxPending: options.maxPending,
      retryMs: 2 * tuning.electionTimeoutMs,
      propose: (proposals) => this.#driver.propose(proposals),
    })
    const { proposals } = this.#proposer
    this.relayed = new RelayedCommands((blocks) => this.#driver.propose(blocks))
    this.#applier = new Applier(machine, messagePack(), {
      onSession: (nonce, index) => {
        proposals.onSession(nonce, index)
        this.relayed.onSession(nonce, index)
      },
      onNewCommand: (header, index, outcome) => {
        const { observer } = observation
        if (observer !== undefined) {
          const hash = machine.hash?.(this.#applier.state)
          observer.applied(this.pid, group, header, index, { ...outcome, hash })
        }
        if (outcome.type === 'applied' && this.#applied.observed) {
          this.#applied.next(outcome.applied)
        }
      },
      onCommand: (header, outcome) => {
        proposals.onCommand(header, outcome)
        this.relayed.onCommand(header, outcome)
      },
    })
    const { snapshotBytes = SNAPSHOT_BYTES } = options
    const channel = groupChannel(mailbox, 'raft', options.group)
    const environment = { mailbox: channel, storage, scheduler, random }
    this.#changes = new ChangeRequests(
      (id, change) => this.#driver.change(id, change),
      scheduler,
      tuning.electionTimeoutMs,
      Math.floor(random() * NONCES),
    )
    const setup = { group, members, state: this.#applier, tuning, snapshotBytes, ...environment }
    this.#driver = new ReplicaDriver(setup, {
      onStatus: (status) => this.#onStatus(status),
      onReadable: (read) => this.#serve(read as Read<State>),
      onIgnored: (pid, reason) => this.#onIgnored(pid, reason),
      onMembership: () => this.#updatePeers(),
      onChangeAnswered: (id, outcome, voters) => this.#changes.onAnswer(id, outcome, voters),
      onRestored: () => {
        this.restored.next()
        proposals.onMissed()
        this.#onLeader(this.#status.value.leader !== undefined)
      },
      onSnapshotFailed: (error) => this.#events.next({ type: 'snapshot-failed', error }),
      onFailed: (error) => this.#onFailed(error),
    })
    // `peers` completes before `closed` emits, and would end what is added to its subscription.
    this.#subscriptions.add(mailbox.peers.subscribe(() => this.#updatePeers()))
    this.#subscriptions.add(closedForOthers(mailbox).subscribe(() => this.#shutDown()))
    this.#driver.open()
  }

  propose(command: Command): Observable<Applied<Command, Result>> {
    return this.#proposer.propose(command)
  }

  read<T>(look: (state: State, index: Index) => T, options: ReadOptions = {}): Observable<T> {
    checkArgument('read', 'look', look, A_FUNCTION)
    checkOptions('read', options, READ_OPTIONS)
    const { mode = 'linearizable' } = options
    if (mode === 'lease' && this.#options.maxClockDrift === undefined) {
      const issue = 'mode: a lease needs the option maxClockDrift of openReplica, at every replica'
      throw invalidArgument('read', [issue])
    }
    return new Observable((subscriber) => {
      if (this.#end !== undefined) {
        subscriber.error(this.#end)
        return undefined
      }
      const read: Read<State> = {
        serve: (state, index) => {
          try {
            subscriber.next(look(state, index))
            subscriber.complete()
          } catch (error) {
            subscriber.error(error)
          }
        },
        fail: (error) => subscriber.error(error),
      }
      if (mode === 'local') {
        this.#serve(read)
        return undefined
      }
      this.#reads.add(read)
      this.#driver.read(read, mode === 'lease')
      return () => this.#reads.delete(read)
    })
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
    )
  }

  transfer(to?: Pid): Observable<Pid> {
    if (to !== undefined) checkArgument('transfer', 'to', to, A_PID)
    const { electionTimeoutMs } = tuningOf(this.#options)
    const { scheduler = defaultScheduler } = this.#options
    const fail = (problem: string): Observable<never> =>
      throwError(() => new ClusterError('TRANSFER_FAILED', `${problem}: the leader stays`))
    const leaders = this.#status.pipe(
      map(({ leader }) => leader),
      filter((leader) => leader !== undefined),
    )
    const handOver = ({ leader: former, voters }: ReplicaStatus): Observable<Pid> => {
      if (to !== undefined && !voters.includes(to)) return fail(`${to} does not vote`)
      if (former !== to) this.#driver.transfer(to)
      return leaders.pipe(first((leader) => (to === undefined ? leader !== former : leader === to)))
    }
    return defer(() => {
      if (this.#end !== undefined) return throwError(() => this.#end)
      const isReady = ({ leader, voters }: ReplicaStatus): boolean =>
        leader !== undefined && voters.length > 0
      const waitMs = 3 * electionTimeoutMs
      const giveUp = (): Observable<never> => fail(`${to ?? 'no other replica'} has not taken over`)
      return this.#status.pipe(
        first(isReady),
        switchMap(handOver),
        timeout({ first: waitMs, scheduler, with: giveUp }),
      )
    })
  }

  snapshot(): Observable<SnapshotSummary> {
    return new Observable((subscriber) => {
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
    })
  }

  close(): Promise<void> {
    this.#close()
    return firstValueFrom(this.#closed)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** A leader hands over first, so that the others need not miss it. */
  #close(): void {
    if (this.#isClosing) return
    this.#isClosing = true
    // The status of a failed replica is an error.
    const isLeader = this.#end === undefined && this.#status.value.role === 'leader'
    if (!isLeader || this.#status.value.voters.length < 2) {
      this.#shutDown()
      return
    }
    this.#end = this.#closedError()
    const { electionTimeoutMs } = tuningOf(this.#options)
    const { scheduler = defaultScheduler } = this.#options
    const isOver = this.#status.pipe(filter((status) => status.role !== 'leader'))
    const end = merge(isOver, timer(electionTimeoutMs, scheduler)).pipe(take(1))
    this.#subscriptions.add(end.subscribe(() => this.#shutDown()))
    this.#driver.transfer(undefined)
  }

  #closedError(): ClusterError {
    return new ClusterError('CLOSED', `the replica of ${this.group} is closed`)
  }

  #shutDown(): void {
    if (this.#isShutDown) return
    this.#isShutDown = true
    this.#isClosing = true
    this.#finish(this.#closedError())
    this.#status.complete()
    this.#driver.close(() => {
      this.#closed.next()
      this.#closed.complete()
    })
  }

  #serve(read: Read<State>): void {
    if (this.#end !== undefined) return
    this.#reads.delete(read)
    read.serve(this.#applier.state, this.#driver.appliedIndex)
  }

  /** Adds the members that the log has the addresses of. */
  #updatePeers(): void {
    const peers = new Map(this.#mailbox.peers.value)
    for (const [pid, peer] of this.#driver.membership?.addresses ?? []) {
      if (pid !== this.pid) peers.set(pid, peer)
    }
    if (JSON.stringify([...peers]) !== JSON.stringify([...this.#peers.value])) {
      this.#peers.next(peers)
    }
  }

  #onStatus(status: ReplicaStatus): void {
    const { leader, term } = this.#status.value
    this.#status.next(status)
    if (status.leader !== leader || status.term !== term) {
      this.#onLeader(status.leader !== undefined)
    }
  }

  #onLeader(hasLeader: boolean): void {
    this.#proposer.proposals.onLeader(hasLeader)
    this.relayed.onLeader(hasLeader)
  }

  #onIgnored(pid: Pid, reason: MessageProblem): void {
    const key = `${pid} ${reason}`
    if (this.#reported.has(key)) return
    this.#reported.add(key)
    this.#events.next({ type: 'message-ignored', pid, reason })
  }

  #onFailed(error: ClusterError): void {
    if (this.#end !== undefined) return
    const isObserved = this.#status.observed
    this.#finish(error)
    this.#status.error(error)
    if (!isObserved)
      systemEnvironment.warn?.(`the replica of ${this.group} ended: ${error.message}`)
  }

  #finish(error: ClusterError): void {
    this.#end ??= error
    this.#subscriptions.unsubscribe()
    this.#proposer.close(error)
    this.relayed.close(error)
    this.#changes.close(error)
    for (const read of this.#reads) read.fail(error)
    this.#reads.clear()
    this.#applied.complete()
    this.#events.complete()
    this.#peers.complete()
  }
}

/** A read that waits for its index. */
interface Read<State> {
  serve(state: State, index: Index): void
  fail(error: ClusterError): void
}

type Timing = Pick<
  ReplicaOptions<unknown, unknown, unknown>,
  'electionTimeoutMs' | 'heartbeatMs' | 'diskStallMs' | 'maxClockDrift'
>

function tuningOf(options: Timing): RaftTuning {
  const { electionTimeoutMs = RAFT_TUNING.electionTimeoutMs } = options
  const { heartbeatMs = electionTimeoutMs / HEARTBEATS, diskStallMs = RAFT_TUNING.diskStallMs } =
    options
  const { maxClockDrift: leaseClockDrift } = options
  return { ...RAFT_TUNING, electionTimeoutMs, heartbeatMs, diskStallMs, leaseClockDrift }
}
