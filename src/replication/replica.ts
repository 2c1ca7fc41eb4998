/** The types of a replica, and the options of `openReplica`. */
/// <reference lib="esnext.disposable" preserve="true" />
import type { Observable, SchedulerLike } from 'rxjs'
import type { Applied, StateMachine } from './state-machine.ts'
import type { ClusterError } from '../model/cluster-error.ts'
import type { Index } from '../consensus/raft/raft-log.ts'
import type { Mailbox } from '../ports/mailbox.ts'
import type { Peer, Peers } from '../model/peer.ts'
import type { Pid } from '../model/pid.ts'
import type { IgnoreReason, ReplicaStatus } from '../consensus/raft/status.ts'
import type { ReplicaStorage } from '../consensus/log/storage.ts'
import type { Random } from '../base/seeded-random.ts'

/** The part of a node that `openReplica` uses. */
export type GroupMailbox = Pick<Mailbox, 'pid' | 'inbox' | 'outbox' | 'links' | 'peers' | 'closed'>

/** Configures a replica; times in milliseconds. */
export interface ReplicaOptions<State, Command, Result> {
  /** The name of the group. Several groups may share a node. */
  readonly group: string
  /**
   * The pids of all replicas, this one included: the same at each of them. It is used once, to
   * found the group.
   */
  readonly members: readonly Pid[]
  /** The log of this replica: `fileStorage('data/1')`. */
  readonly storage: ReplicaStorage
  readonly machine: StateMachine<State, Command, Result>
  /**
   * A replica that receives nothing from a leader for this time, to twice this time, stands for
   * election. Default: 1,000. It must be longer than the longest delay of the event loops.
   */
  readonly electionTimeoutMs?: number | undefined
  /** A leader sends heartbeats this often. Default: a quarter of `electionTimeoutMs`. */
  readonly heartbeatMs?: number | undefined
  /** A replica whose disk takes longer than this for a write does not lead. Default: 2,000. */
  readonly diskStallMs?: number | undefined
  /**
   * How much faster one clock of the group may run than another one, as a share of 1: 0.01 where
   * clocks differ by up to 1 %. It allows reads with `mode: 'lease'`, and must be the same at every
   * replica. Default: none.
   */
  readonly maxClockDrift?: number | undefined
  /** Commands without a result; more are `OVERLOADED`. Default: 10,000. */
  readonly maxPending?: number | undefined
  /**
   * Takes a snapshot of the state after this many bytes of log, or as many as the last snapshot
   * has if that is more, and earlier if the disk runs short. Default: 64 MiB. A restart applies the
   * commands since then.
   */
  readonly snapshotBytes?: number | undefined
  /** Default: `asyncScheduler`. */
  readonly scheduler?: SchedulerLike | undefined
  /** Returns a number in [0, 1). Default: `Math.random`. */
  readonly random?: Random | undefined
}

/** How a read makes sure that its state is not outdated. */
export interface ReadOptions {
  /**
   * - `linearizable`: sees every command that was applied anywhere before the read. One round of
   *   messages serves all reads that wait.
   * - `lease`: the same without a round, as long as the clocks keep to `maxClockDrift`.
   * - `local`: sees what this replica has applied. After a crash it waits until the replica has
   *   caught up. If no leader appears, a replica with a snapshot serves that, with a warning.
   *
   * Default: `linearizable`.
   */
  readonly mode?: 'linearizable' | 'lease' | 'local' | undefined
}

/** Changes the members of a group. A pid may be in one of the lists. */
export interface MemberChange {
  /** New replicas, with the addresses of their nodes. */
  readonly add?: readonly Peer[] | undefined
  readonly remove?: readonly Pid[] | undefined
  /** Members that have lost their folder and run with a new one. */
  readonly replace?: readonly Pid[] | undefined
}

/** Why a message had no effect. `invalid`: it cannot be read. */
export type MessageProblem = IgnoreReason | 'invalid'

/** What happens to a replica besides its commands. */
export type ReplicaEvent =
  | { readonly type: 'message-ignored'; readonly pid: Pid; readonly reason: MessageProblem }
  /** There is no snapshot, for example of a state that cannot be encoded: the log grows on. */
  | { readonly type: 'snapshot-failed'; readonly error: ClusterError }
  /**
   * The `hash` of replica `pid` differs from this replica's at the entry `index`. If there is a
   * `reason`, `apply` threw for that entry at only one of the two.
   */
  | {
      readonly type: 'state-mismatch'
      readonly pid: Pid
      readonly index: Index
      readonly reason?: string | undefined
    }
  /** This replica differed from the majority, and has taken the snapshot of replica `pid`. */
  | { readonly type: 'state-repaired'; readonly pid: Pid; readonly index: Index }

/** The members of a group that count. */
export interface GroupMembers {
  readonly voters: readonly Pid[]
}

/** A snapshot on the disk of a replica. */
export interface SnapshotSummary {
  /** The position of the last entry that it contains. */
  readonly index: Index
  /** The size of its file. */
  readonly bytes: number
}

/** One replica of a state machine, on a node. */
export interface Replica<State, Command, Result> extends AsyncDisposable {
  readonly pid: Pid
  readonly group: string
  /**
   * The role of this replica, the leader that it follows, and what keeps it from taking part.
   * Errors when its storage fails; completes with `close`.
   */
  readonly status: Observable<ReplicaStatus> & { readonly value: ReplicaStatus }
  /**
   * Hot: every command that this replica applies, with its result, in the order of the log. What
   * comes with a snapshot is missing: after a restart, and where the replica was away for long.
   */
  readonly applied: Observable<Applied<Command, Result>>
  /** Hot: ignored messages (once per sender and reason), failed snapshots, differing states. */
  readonly events: Observable<ReplicaEvent>
  /**
   * The peers of the node, together with the members that were added by `change`:
   * `replica.peers.subscribe(node.peers)` connects to new members, and removes no peer. An address
   * from the config or from discovery takes precedence over that in the log.
   */
  readonly peers: Observable<Peers> & { readonly value: Peers }
  /**
   * Proposes a command at the first subscription. Emits it with its result, and completes, when a
   * majority has it on its disks and this replica has applied it.
   *
   * Each call is one command, which takes effect at most once: another subscription joins it. So
   * `propose(command).pipe(timeout(500), retry(5))` writes once. Any replica takes commands; one
   * without a leader waits for it.
   *
   * Unsubscribing cancels a command that was not sent yet. It errors with
   *
   * - `OVERLOADED` where `maxPending` commands have no result yet: it was not proposed,
   * - `COMMAND_FAILED` where the state machine threw; the error is its `cause`,
   * - `CLOSED` if the replica closes before it was sent,
   * - `PROPOSAL_UNKNOWN` if the replica closes, or its disk fails, afterwards: it may take effect,
   * - `REPLICA_REMOVED` if this replica is no longer a member,
   * - `INVALID_ARGUMENT` for a command that cannot be encoded, or does not fit into a message.
   */
  propose(command: Command): Observable<Applied<Command, Result>>
  /**
   * Emits what `look` returns for the state, at each subscription, and completes. Waits for a
   * leader where the mode needs one. Errors with `CLOSED`, `REPLICA_REMOVED`, or what `look` throws.
   *
   * The state belongs to the state machine: do not change it, and copy what you keep. `index` is
   * the position of the last entry that it contains.
   */
  read<T>(look: (state: State, index: Index) => T, options?: ReadOptions): Observable<T>
  /**
   * Changes the members of the group at each subscription, and emits the new ones once a majority
   * knows them. Any replica takes the change, also where a minority of them is dead.
   *
   * ```ts no-run
   * replica.change({ add: [{ pid: 4, endpoint: 'tcp://10.0.0.4:5000' }], remove: [1] })
   * ```
   *
   * A new replica runs before it is added, with itself and the present members as `members`. It
   * votes when it has caught up. A change that is there already does nothing. Unsubscribing does
   * not stop a change that has begun. It errors with
   *
   * - `CHANGE_INVALID` with every problem: an unknown pid, no voter left, the key of another peer,
   * - `CHANGE_IN_PROGRESS` where another change has begun,
   * - `CHANGE_FAILED` if a new replica does not catch up, or has the folder of another group,
   * - `CLOSED` if the replica closes before.
   *
   * Source: thesis, sections 4.2 and 4.3.
   */
  change(change: MemberChange): Observable<GroupMembers>
  /**
   * Hands the leadership over at each subscription: to a voter, or to the one with the most
   * entries. Emits the pid of the new leader, and completes. Errors with `TRANSFER_FAILED`; the
   * former leader then goes on. Commands wait meanwhile.
   */
  transfer(to?: Pid): Observable<Pid>
  /**
   * Writes the state to the disk at each subscription, and lets the log forget what is in it. Emits
   * where that is, and completes, once it is durable. Replicas do so by themselves: see
   * `snapshotBytes`. Errors with `SNAPSHOT_FAILED` and a reason; the replica goes on.
   */
  snapshot(): Observable<SnapshotSummary>
  /**
   * Stops until the next start, and closes the storage. A leader hands over first. The node stays
   * open.
   */
  close(): Promise<void>
}
