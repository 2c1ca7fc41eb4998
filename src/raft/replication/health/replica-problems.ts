/** Tracks the current problems of a replica. Each one clears by itself once its cause is gone. */
import { replicasOf } from '../../consensus/raft/membership.ts'
import { SLOW_SYNCS, ownSyncMs, slackMs } from '../../consensus/raft/pace.ts'
import { voteResult } from '../../consensus/raft/quorum.ts'
import type { ClusterError } from '../../../common/model/cluster-error.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { ReplicaState, ReplicaWarning } from '../admin/report.ts'
import type { RunningReplica } from '../replica-driver.ts'
import { type ReplicationState, TICK_MS } from './replication-state.ts'

/**
 * The minimum time without progress after which pending entries or a disk write count as stalled.
 * Entries also get at least three election timeouts to commit.
 */
const STALL_MS = 5_000
/** The longer time that a commit may take while a slow link is still transferring data. */
export const SLOW_LINK_MS = 60_000
const STALL_TICKS = STALL_MS / TICK_MS
/**
 * How long a sync delay from a blocked event loop stays in the report. The dashboard shows other
 * event loop delays for equally long, as the problem `blocked`.
 */
const BLOCKED_MEMORY_MS = 10_000
const MEASURE_TICKS = 4
/** A disk with this much free space cannot fill up quickly, and is measured less often. */
const ROOMY = { bytes: 10 * 2 ** 30, measureTicks: 20 } as const
/**
 * A disk is nearly full if its free space is below `share` of its size, and also below `bytesMax`.
 */
const SPARE = { share: 0.1, bytesMax: 2 ** 30 } as const

/** The inputs and callbacks of the problem tracker. */
export interface ProblemsSetup {
  /** Returns whether the state of a replica is known to differ from this one's. */
  differs(pid: Pid): boolean
  /**
   * Returns whether a replica's state seems to differ. Such a difference is only reported, and does
   * not make this replica `diverged`.
   */
  seemsToDiffer?(pid: Pid): boolean
  /** Logs a warning. `text` is a phrase that follows "the replica". */
  log(text: string): void
  /** Logs a warning, and also emits it as a process warning. */
  warn?(text: string): void
}

/** Tracks the problems of one replica. */
export class ReplicaProblems {
  /** The free space of the disk; undefined if it is unknown. */
  freeBytes: number | undefined
  readonly #replica: RunningReplica
  readonly #setup: ProblemsSetup
  #commitIndex = 0
  /**
   * How long commits have been stalled. It counts ticks instead of time, so that the suspension of
   * the process is not counted.
   */
  #stalledTicks = 0
  /** The oldest unfinished write, and for how many ticks it has been the oldest. */
  #write: { readonly number: number | undefined; ticks: number } = { number: undefined, ticks: 0 }
  #ticksToMeasure = 0
  #isNearlyFull = false
  #warnedLoss: string | undefined
  /** When each active warning began. */
  #warnedMs = new Map<ReplicaWarning['type'], number>()
  /** The latest snapshot failure, and the id of the snapshot that the replica had at that time. */
  #failedSnapshot: { readonly message: string; readonly id: number | undefined } | undefined

  constructor(replica: RunningReplica, setup: ProblemsSetup) {
    this.#replica = replica
    this.#setup = setup
  }

  /**
   * The members whose state differs, or seems to differ, from this replica's. Removed replicas are
   * not listed.
   */
  get differsFrom(): readonly Pid[] {
    const { differs, seemsToDiffer } = this.#setup
    const members = replicasOf(this.#replica.raft.log.membership)
    return members.filter((pid) => differs(pid) || seemsToDiffer?.(pid))
  }

  /** Whether so many voters have a different state that no majority can agree with this replica. */
  get isDiverged(): boolean {
    const { membership } = this.#replica.raft.log
    return voteResult(membership, (pid) => !this.#setup.differs(pid)) === 'lost'
  }

  /** Whether the replica has a leader, but its entries are not being committed. */
  get isStalled(): boolean {
    const { raft, link, scheduler } = this.#replica
    const { tuning, commitIndex } = raft
    const nowMs = scheduler.now()
    const usualMs = Math.max(STALL_MS, 3 * tuning.electionTimeoutMs) + slackMs(raft, nowMs)
    const limitMs = nowMs < link.movedMs + STALL_MS ? Math.max(usualMs, SLOW_LINK_MS) : usualMs
    return commitIndex === this.#commitIndex && this.#stalledTicks * TICK_MS >= limitMs
  }

  /**
   * How long a blocked event loop delayed a recent sync. It is set only if several syncs in a row
   * were delayed.
   */
  get blockedMs(): number | undefined {
    const { raft, scheduler } = this.#replica
    const { ms = 0, atMs = -Infinity } = raft.pace.lastBlocked ?? {}
    return scheduler.now() < atMs + BLOCKED_MEMORY_MS ? Math.round(ms) : undefined
  }

  /**
   * Returns why the replica is in `state`, as a phrase that follows "the replica". Returns
   * undefined if no tracked problem explains it.
   */
  describe(state: ReplicaState): string | undefined {
    if (state === 'diverged') return this.#mismatch()
    if (state === 'disk-full')
      return this.#loss() ?? 'cannot write: it is out of disk space or file descriptors'
    const { receiving } = this.#replica.raft
    if (receiving !== undefined && state !== 'cut-off' && state !== 'stalled') {
      const [arrived, size] = [receiving.arrived, receiving.size].map(mebibytes)
      return `is receiving a snapshot from replica ${receiving.from}: ${arrived} of ${size} MiB`
    }
    if (state !== 'stalled') return undefined
    const seconds = Math.floor((this.#stalledTicks * TICK_MS) / 1_000)
    return `has committed nothing for ${seconds} s, although entries are waiting`
  }

  warnings(): ReplicaWarning[] {
    const [nowMs, before] = [this.#replica.scheduler.now(), this.#warnedMs]
    const warnings = this.#present()
    this.#warnedMs = new Map(warnings.map(({ type }) => [type, before.get(type) ?? nowMs]))
    return warnings.map((one) => ({
      ...one,
      ageMs: Math.round(nowMs - (before.get(one.type) ?? nowMs)),
    }))
  }

  #present(): ReplicaWarning[] {
    const { raft, scheduler } = this.#replica
    const warnings: ReplicaWarning[] = []
    if (this.differsFrom.length > 0 && !this.isDiverged) {
      warnings.push({ type: 'state-mismatch', problem: this.#mismatch() })
    }
    const loss = this.#loss()
    if (loss !== undefined) warnings.push({ type: 'folder-missing', problem: loss })
    const failed = this.#failedSnapshot
    if (failed !== undefined && failed.id === this.#replica.raft.snapshot?.id) {
      warnings.push({
        type: 'snapshot-failed',
        problem: `cannot save a snapshot (${failed.message})`,
      })
    }
    if (this.#isNearlyFull) warnings.push({ type: 'disk-nearly-full', problem: this.#shortage() })
    if (this.#write.ticks >= STALL_TICKS) {
      warnings.push({ type: 'disk-stalled', problem: this.#stall() })
    }
    const syncMs = ownSyncMs(raft, scheduler.now()) - raft.pace.blockedMs
    if (raft.pace.slowSyncs >= SLOW_SYNCS && syncMs > 0) {
      const problem = `has a slow disk: a sync takes ${(syncMs / 1_000).toFixed(1)} s`
      warnings.push({ type: 'disk-slow', problem })
    }
    return warnings
  }

  onSnapshotFailed({ message }: ClusterError): void {
    this.#failedSnapshot = { message, id: this.#replica.raft.snapshot?.id }
  }

  tick(replicationState: ReplicationState): void {
    const { raft, storage } = this.#replica
    const { commitIndex, log, role, leader } = raft
    // Do not count a follower that is catching up as stalled, because its replication state is more
    // specific.
    const isLed = role === 'leader' || (leader !== undefined && replicationState === 'current')
    const isWaiting = isLed && log.last.index > commitIndex && commitIndex === this.#commitIndex
    this.#stalledTicks = isWaiting ? this.#stalledTicks + 1 : 0
    this.#commitIndex = commitIndex
    this.warnings()
    const loss = this.#loss()
    if (loss !== undefined && loss !== this.#warnedLoss) this.#setup.warn?.(loss)
    this.#warnedLoss = loss
    // Do not count a write on a full disk as stalled, because that is reported as `disk-full`.
    const number = raft.disk === 'ready' ? raft.writesInFlight.at(0)?.number : undefined
    if (number === undefined || number !== this.#write.number) this.#write = { number, ticks: 0 }
    else if (++this.#write.ticks === STALL_TICKS) this.#setup.log(this.#stall())
    if (this.#ticksToMeasure-- > 0) return
    // Run one measurement at a time, so that a hung disk cannot exhaust the thread pool.
    this.#ticksToMeasure = Infinity
    storage.space?.((freeBytes, totalBytes) => this.#onMeasured(freeBytes, totalBytes))
  }

  #onMeasured(freeBytes: number, totalBytes: number): void {
    const snapshotBytes = this.#replica.raft.snapshot?.bytes ?? 0
    const spareBytes = Math.min(SPARE.share * totalBytes, SPARE.bytesMax)
    const wasNearlyFull = this.#isNearlyFull
    this.#ticksToMeasure =
      (freeBytes > ROOMY.bytes + snapshotBytes ? ROOMY.measureTicks : MEASURE_TICKS) - 1
    this.freeBytes = freeBytes === Infinity ? undefined : freeBytes
    this.#isNearlyFull = freeBytes < Math.max(spareBytes, snapshotBytes)
    if (this.#isNearlyFull && !wasNearlyFull) this.#setup.log(this.#shortage())
  }

  #loss(): string | undefined {
    const { missing } = this.#replica.storage
    const advice =
      'before any member stops, save the state in memory with "rx-cluster store backup --local" ' +
      "or backupReplica() in mode 'local'"
    return missing && `has lost its folder (${missing}): ${advice}`
  }

  #mismatch(): string {
    const pids = this.differsFrom
    return `has a different state than ${pids.length > 1 ? 'replicas' : 'replica'} ${pids.join(', ')}`
  }

  #stall(): string {
    const seconds = Math.floor((this.#write.ticks * TICK_MS) / 1_000)
    return `has been waiting ${seconds} s for its disk to finish a write`
  }

  #shortage(): string {
    return `has a nearly full disk: ${mebibytes(this.freeBytes ?? 0)} MiB are free`
  }
}

function mebibytes(bytes: number): string {
  return (bytes / 2 ** 20).toFixed(1)
}
