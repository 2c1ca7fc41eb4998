/**
 * Monitors a running replica: its replication state, whether its state machine agrees with the
 * other replicas, and long waits.
 */
import { FailureCheck } from './failure-check.ts'
import { type ReplicationState, ReplicationStateTracker, TICK_MS } from './replication-state.ts'
import { type Subscription, interval } from 'rxjs'
import type { Note } from '../members/notes.ts'
import type { Peers } from '../../../common/model/peer.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { ReplicaEvent } from '../replica.ts'
import type { RunningReplica } from '../replica-driver.ts'
import { ReplicaProblems } from './replica-problems.ts'
import { StateCheck } from './state-check.ts'
import { StateRepair } from '../state/state-repair.ts'
import { messageOf } from '../../../common/base/thrown-text.ts'

const WARN_MS = 5_000

/** The inputs and callbacks of a monitor. */
export interface MonitorSetup {
  /** Whether the replicas' states are currently being compared. */
  isCompared(): boolean
  hash(): number | undefined
  /** Whether the machine has no `hash`. A mismatch is then only reported, and not repaired. */
  readonly isImplicit?: boolean
  readonly mayRepair: boolean
  onRepair(): void
  peers(): Peers
  onReplicationState(replicationState: ReplicationState): void
  onEvent(event: ReplicaEvent): void
  /**
   * Logs a warning and emits it as a process warning. `text` is a phrase that follows "the
   * replica".
   */
  warn(text: string): void
  /** Logs a warning without emitting a process warning. */
  log(text: string): void
}

/** The periodic work of one replica. */
export class ReplicaMonitor {
  readonly tracker: ReplicationStateTracker
  readonly check: StateCheck
  readonly failures: FailureCheck
  readonly repair: StateRepair
  readonly problems: ReplicaProblems
  /** The monitor's timer. The owner unsubscribes to stop the monitor. */
  readonly ticks: Subscription
  readonly #replica: RunningReplica
  readonly #setup: MonitorSetup
  #replicationState: ReplicationState = 'starting'
  /**
   * When the current wait began, and the warnings that were emitted since. The state `starting`
   * counts as a wait.
   */
  #wellMs: number
  readonly #warned = new Set<string>()
  #hasHashThrown = false

  constructor(replica: RunningReplica, setup: MonitorSetup) {
    const { scheduler } = replica
    const { isImplicit = false } = setup
    this.#replica = replica
    this.#setup = setup
    this.#wellMs = scheduler.now()
    this.tracker = new ReplicationStateTracker(replica)
    this.repair = new StateRepair(replica, (pid, index) => {
      setup.onEvent({ type: 'state-repaired', pid, index })
    })
    this.check = new StateCheck(replica, {
      isImplicit,
      digest: () => this.#digest(),
      onMismatch: (pid, index) => setup.onEvent({ type: 'state-mismatch', pid, index }),
      onMatch: (pid, index) => {
        if (!isImplicit) this.failures.onMatch(pid, index)
      },
      onOutvoted: (majority) => {
        if (!isImplicit && setup.mayRepair && this.repair.start(majority)) setup.onRepair()
        this.update()
      },
    })
    this.failures = new FailureCheck(replica, (pid, index, message) => {
      const reason =
        message === undefined
          ? `apply() threw on replica ${pid}, but not here`
          : `apply() threw here (${message}), but not on replica ${pid}`
      setup.onEvent({ type: 'state-mismatch', pid, index, reason })
    })
    this.problems = new ReplicaProblems(replica, {
      differs: (pid) => (!isImplicit && this.check.differs(pid)) || this.failures.differs(pid),
      seemsToDiffer: (pid) => this.check.differs(pid),
      log: setup.log,
      warn: setup.warn,
    })
    this.ticks = interval(TICK_MS, scheduler).subscribe(() => this.#tick(scheduler.now()))
  }

  /** Reports the replication state. */
  update(): void {
    this.#replicationState = this.tracker.evaluate()
    this.#setup.onReplicationState(this.#replicationState)
  }

  onAdvanced(): void {
    this.check.onAdvanced()
    if (this.#replicationState !== 'current') this.update()
  }

  onRestored(): void {
    this.check.onRestored()
    this.failures.onRestored()
  }

  onNote(from: Pid, note: Note): void {
    if (note.type === 'removed') this.tracker.onRemoved(note.index)
    else if (note.type === 'check' || note.type === 'digest') this.check.onNote(from, note)
    else if (note.type === 'threw') this.failures.onNote(from, note)
    else this.repair.onNote(from, note)
  }

  #tick(nowMs: number): void {
    this.tracker.tick()
    this.repair.tick()
    this.failures.tick()
    this.problems.tick(this.#replicationState)
    this.#replica.compaction.check()
    if (this.#setup.isCompared()) this.check.tick()
    this.update()
    const waitReason = this.tracker.waitReason(this.#setup.peers())
    if (waitReason === undefined) {
      if (this.#replicationState !== 'starting') this.#wellMs = nowMs
      this.#warned.clear()
    } else if (nowMs >= this.#wellMs + WARN_MS && !this.#warned.has(waitReason)) {
      this.#warned.add(waitReason)
      this.#setup.warn(waitReason)
    }
  }

  #digest(): string | undefined {
    try {
      if (!this.#setup.isCompared()) return undefined
      // Convert the hash to a string, so that NaN equals itself.
      return this.#setup.isImplicit ? this.#setup.hash()?.toString() : String(this.#setup.hash())
    } catch (error) {
      if (!this.#hasHashThrown) this.#setup.warn(`cannot hash its state: ${messageOf(error)}`)
      this.#hasHashThrown = true
      return undefined
    }
  }
}
