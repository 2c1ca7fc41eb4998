/**
 * Decides when a replica takes a snapshot, and how much of its log it keeps.
 *
 * Usually a snapshot is due after `snapshotBytes` of log, and the log keeps the entries since the
 * snapshot before it. Space is short if the next snapshot might not fit, which is at most as large
 * as the last one and the log since. Then it is taken early and lean, and no entry is kept.
 */
import type { SpaceReport, Storage } from '../../consensus/log/storage.ts'
import { type SnapshotDone, type SnapshotWriter, isOutOfSpace } from './snapshot-writer.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import type { Raft, RaftEvent } from '../../consensus/raft/raft-state.ts'
import type { SavedSnapshot } from '../../consensus/log/saved-state.ts'
import type { SnapshotTransfer } from '../../consensus/raft/progress.ts'
import { slackMs } from '../../consensus/raft/pace.ts'
import type { SchedulerLike } from 'rxjs'

/** A snapshot that is being sent may make the log this many times longer. */
const SENDING_FACTOR = 4
/** The pause after a snapshot that did not fit doubles: each attempt fills the disk. */
const PAUSE_MS = { first: 500, max: 8_000 } as const

/** What the log of a replica is compacted with. */
export interface CompactionSetup {
  readonly raft: Raft
  readonly storage: Storage
  readonly writer: SnapshotWriter
  readonly scheduler: SchedulerLike
  readonly snapshotBytes: number
  run(event: RaftEvent): void
}

/** The snapshots of one replica, and the compaction of its log. */
export class Compaction {
  readonly #setup: CompactionSetup
  /** The size of the log that was applied since the last snapshot began, and before that one. */
  #logBytes = 0
  #coveredBytes = 0
  /** The snapshots that followers were taking when a later one began, and the log that they hold. */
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

  /** Whether even a lean snapshot did not fit, and none has been written since. */
  get isOutOfSpace(): boolean {
    return this.#failures > 0
  }

  /** @param bytes what the entries take on the disk */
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

  /** The state is that of a snapshot from elsewhere. */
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

  /** Takes a snapshot, or joins the one that is being written. */
  take(done: SnapshotDone): void {
    const { writer } = this.#setup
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

  /** Takes a snapshot, and removes all of the log that it contains. */
  compact(done: SnapshotDone): void {
    const { storage } = this.#setup
    const takeLatest = (): void =>
      this.take((outcome) => {
        if (outcome instanceof ClusterError) done(outcome)
        else this.#dropLog(() => done(outcome))
      })
    // One that is being written lacks the latest entries.
    const leave = (): void => storage.leaveSegment(takeLatest)
    if (this.#setup.writer.isWriting) this.take(leave)
    else leave()
  }

  /**
   * Call it with the outcome of every snapshot of this replica.
   *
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

  /** The next snapshot would take the space of a file that a follower is still taking. */
  #isSending(): boolean {
    return this.#transfers().some(({ next }) => next > 0)
  }

  #sentIds(): number[] {
    return [...new Set(this.#transfers().map(({ id }) => id))]
  }

  /** Returns the transfers to followers that answer. */
  #transfers(): SnapshotTransfer[] {
    const { raft, scheduler } = this.#setup
    const nowMs = scheduler.now()
    const sinceMs = nowMs - raft.tuning.electionTimeoutMs - slackMs(raft, nowMs)
    return [...raft.followers.values()].flatMap(({ state, transfer, answeredMs }) =>
      state === 'snapshot' && transfer !== undefined && answeredMs > sinceMs ? [transfer] : [],
    )
  }

  /** Lets transfers outlast a new snapshot, as far as the disk allows. */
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
