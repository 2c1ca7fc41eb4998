/**
 * Decides when a replica takes a snapshot, and how much of its log it keeps.
 *
 * Usually a snapshot is due after `snapshotBytes` of log, and the log keeps the entries since the
 * previous snapshot. The next snapshot is assumed to be at most as large as the last one plus the
 * log since then. If that might not fit on the disk, the snapshot is taken early and "lean"
 * (without optional data), and no entries are kept.
 */
import type { SpaceReport, Storage } from '../../consensus/log/storage.ts'
import { type SnapshotDone, type SnapshotWriter, isOutOfSpace } from './snapshot-writer.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import type { Raft, RaftEvent } from '../../consensus/raft/raft-state.ts'
import type { SavedSnapshot } from '../../consensus/log/saved-state.ts'
import type { SnapshotTransfer } from '../../consensus/raft/progress.ts'
import { slackMs } from '../../consensus/raft/pace.ts'
import type { StateUpdater } from './state-updater.ts'
import type { SchedulerLike } from 'rxjs'

/** While a snapshot is being sent, the log may grow to this multiple of its usual size. */
const SENDING_FACTOR = 4
/**
 * The back-off after a snapshot that did not fit. It doubles, because each attempt fills the disk.
 */
const PAUSE_MS = { first: 500, max: 8_000 } as const

/** The dependencies of `Compaction`. */
export interface CompactionSetup {
  readonly raft: Raft
  readonly storage: Storage
  readonly updater: StateUpdater
  readonly writer: SnapshotWriter
  readonly scheduler: SchedulerLike
  readonly snapshotBytes: number
  run(event: RaftEvent): void
}

/** The snapshots of one replica, and the compaction of its log. */
export class Compaction {
  readonly #setup: CompactionSetup
  /**
   * The growth of the log in bytes (see `onGrown`) since the last snapshot began, and between the
   * last two snapshots.
   */
  #logBytes = 0
  #coveredBytes = 0
  /**
   * The older snapshots that are kept because followers are still receiving them, and the bytes of
   * log that are kept with them.
   */
  #keptIds: readonly number[] = []
  #keptBytes = 0
  #space: SpaceReport = { roomBytes: Infinity, stepBytes: 0 }
  #isLean = false
  #failures = 0
  #pausedUntilMs = -Infinity

  constructor(setup: CompactionSetup) {
    this.#setup = setup
    setup.storage.plan(this.#dueBytes)
  }

  /**
   * Whether even a lean snapshot (one without optional data) did not fit, and none has been written
   * since.
   */
  get isOutOfSpace(): boolean {
    return this.#failures > 0
  }

  /**
   * Records that the log has grown.
   * @param bytes the growth on the disk
   */
  onGrown(bytes: number): void {
    this.#logBytes += bytes
    this.check()
  }

  onMeasured(space: SpaceReport): void {
    const { raft, run } = this.#setup
    const wasShort = this.#isShort
    this.#space = space
    const hasOldEntries = raft.log.base.index < (raft.snapshot?.last.index ?? 0)
    if (this.#isShort && (hasOldEntries || !wasShort)) run({ type: 'compact' })
    this.check()
  }

  /** Resets the counters after a snapshot has been loaded. */
  onRestored(): void {
    this.#logBytes = 0
    this.#failures = 0
    this.#setup.storage.plan(this.#dueBytes)
  }

  /** Takes a snapshot if one is due. */
  check(): void {
    const { writer, scheduler } = this.#setup
    if (this.#keptIds.length > 0)
      this.#keep(this.#sentIds().filter((id) => this.#keptIds.includes(id)))
    const isDue = this.#logBytes >= this.#dueBytes
    const isUrgent = this.isOutOfSpace || (this.#isShort && this.#logBytes > this.#space.stepBytes)
    if (!(isDue || isUrgent) || !writer.isReady || scheduler.now() < this.#pausedUntilMs) return
    if (isUrgent || !this.#isSending() || this.#logBytes >= SENDING_FACTOR * this.#dueBytes) {
      this.take(() => undefined)
    }
  }

  /** Takes a snapshot, or joins the one that is being written. It first lets a running block end. */
  take(done: SnapshotDone): void {
    const { updater, writer } = this.#setup
    if (updater.isInBlock) return updater.afterBlock(() => this.take(done))
    if (writer.isReady) {
      this.#isLean = this.#isShort || this.isOutOfSpace
      this.#coveredBytes = this.#logBytes
      this.#logBytes = 0
      this.#keptBytes += this.#coveredBytes
      this.#keep(this.#sentIds())
    }
    const wasLean = this.#isLean
    writer.take(wasLean, (outcome) => {
      if (isOutOfSpace(outcome) && !wasLean) this.take(done)
      else done(outcome)
    })
  }

  /** Takes a snapshot, and discards all log entries that it includes. */
  compact(done: SnapshotDone): void {
    const { storage } = this.#setup
    const takeLatest = (): void =>
      this.take((outcome) => {
        if (outcome instanceof ClusterError) done(outcome)
        else this.#dropLog(() => done(outcome))
      })
    // Wait for a snapshot that is already being written, and then take another, because the first
    // lacks the latest entries.
    const leave = (): void => storage.leaveSegment(takeLatest)
    if (this.#setup.writer.isWriting) this.take(leave)
    else leave()
  }

  /**
   * Handles the outcome of a snapshot. Call it for every snapshot that this replica takes.
   * @returns false if another attempt follows at once
   */
  onOutcome(outcome: SavedSnapshot | ClusterError): boolean {
    const { storage, scheduler, run } = this.#setup
    if (!(outcome instanceof ClusterError)) {
      this.#failures = 0
      this.#pausedUntilMs = -Infinity
      run({ type: 'snapshot-taken', snapshot: outcome, keptIds: this.#keptIds })
      storage.plan(this.#dueBytes)
      if (this.#isLean) this.#dropLog(() => undefined)
      return true
    }
    if (!isOutOfSpace(outcome)) return true
    this.#logBytes += this.#coveredBytes
    this.#space = { ...this.#space, roomBytes: 0 }
    run({ type: 'compact' })
    if (!this.#isLean) return false
    const pauseMs = Math.min(PAUSE_MS.max, PAUSE_MS.first * 2 ** this.#failures++)
    this.#pausedUntilMs = scheduler.now() + pauseMs
    return true
  }

  get #snapshotBytes(): number {
    return this.#setup.raft.snapshot?.bytes ?? 0
  }

  get #dueBytes(): number {
    return Math.max(this.#setup.snapshotBytes, this.#snapshotBytes)
  }

  get #isShort(): boolean {
    return this.#space.roomBytes <= this.#snapshotBytes + this.#logBytes
  }

  /**
   * Returns whether a follower is receiving a snapshot, whose file the next snapshot would replace.
   */
  #isSending(): boolean {
    return this.#transfers().some(({ next }) => next > 0)
  }

  #sentIds(): number[] {
    return [...new Set(this.#transfers().map(({ id }) => id))]
  }

  /** Returns the snapshot transfers to followers that are responsive. */
  #transfers(): SnapshotTransfer[] {
    const { raft, scheduler } = this.#setup
    const nowMs = scheduler.now()
    const sinceMs = nowMs - raft.tuning.electionTimeoutMs - slackMs(raft, nowMs)
    return [...raft.followers.values()].flatMap(({ state, transfer, answeredMs }) =>
      state === 'snapshot' && transfer !== undefined && answeredMs > sinceMs ? [transfer] : [],
    )
  }

  /**
   * Keeps the snapshots that are being sent readable after a new snapshot, as far as disk space
   * allows.
   */
  #keep(wantedIds: readonly number[]): void {
    const isTooLong = this.#keptBytes + this.#logBytes >= SENDING_FACTOR * this.#dueBytes
    const ids = isTooLong || this.#isShort || this.isOutOfSpace ? [] : wantedIds
    if (ids.length === 0) this.#keptBytes = 0
    if (String(ids) !== String(this.#keptIds)) this.#setup.storage.keepSnapshots(ids)
    this.#keptIds = ids
  }

  #dropLog(done: () => void): void {
    this.#keep([])
    this.#setup.run({ type: 'compact' })
    this.#setup.storage.shrink(done)
  }
}
