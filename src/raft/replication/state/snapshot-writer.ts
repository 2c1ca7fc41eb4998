/** Writes the state of a replica to its disk. `compaction.ts` decides when. */
import { messageOf } from '../../../common/base/thrown-text.ts'
import type { DrivenState, StateUpdater } from './state-updater.ts'
import type { SavedSnapshot } from '../../consensus/log/saved-state.ts'
import type { Raft } from '../../consensus/raft/raft-state.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import type { Random } from '../../../common/base/seeded-random.ts'
import type { SchedulerLike } from 'rxjs'
import { SnapshotEncoder } from '../../consensus/log/snapshot-bytes.ts'
import type { Storage } from '../../consensus/log/storage.ts'

/** The time and size after which encoding yields to the event loop. */
const SLICE_MS = 5
const SLICE_BYTES = 1_048_576
const IDS = 2 ** 48
/** The `cause` of a snapshot that did not fit. */
const NO_SPACE = Object.freeze({ code: 'ENOSPC' })

/** Called with the durable snapshot, or with the reason why it failed. */
export type SnapshotDone = (outcome: SavedSnapshot | ClusterError) => void

/** The dependencies of a `SnapshotWriter`. */
export interface SnapshotSource {
  readonly group: string
  readonly raft: Raft
  readonly state: DrivenState
  readonly updater: StateUpdater
  readonly storage: Storage
  readonly scheduler: SchedulerLike
  readonly random: Random
}

/** Returns whether a snapshot has failed because it did not fit on the disk. */
export function isOutOfSpace(outcome: SavedSnapshot | ClusterError): boolean {
  return outcome instanceof ClusterError && outcome.cause === NO_SPACE
}

/** Takes the snapshots of one replica, one at a time. */
export class SnapshotWriter {
  readonly #source: SnapshotSource
  readonly #done: SnapshotDone
  /** A generation counter, by which a callback detects that its snapshot was cancelled. */
  #count = 0
  #isWriting = false
  /** The parts of the snapshot that is being written. */
  #parts: Iterator<Uint8Array> | undefined
  #waiting: SnapshotDone[] = []

  /** @param done gets every outcome */
  constructor(source: SnapshotSource, done: SnapshotDone) {
    this.#source = source
    this.#done = done
  }

  get isWriting(): boolean {
    return this.#isWriting
  }

  /** Whether `take` would begin a snapshot. */
  get isReady(): boolean {
    const { raft, updater } = this.#source
    const isCurrent = raft.snapshot?.last.index === updater.appliedIndex
    return !this.#isWriting && !isCurrent && this.#problem() === undefined
  }

  /** Takes a snapshot, or joins the one that is being written. */
  take(isLean: boolean, done: SnapshotDone): void {
    const { raft, updater } = this.#source
    const problem = this.#problem()
    if (problem !== undefined) {
      done(new ClusterError('SNAPSHOT_FAILED', `${problem}: try again later`))
      return
    }
    if (!this.#isWriting && raft.snapshot?.last.index === updater.appliedIndex) {
      done(raft.snapshot)
      return
    }
    this.#waiting.push(done)
    if (!this.#isWriting) this.#start(isLean)
  }

  /**
   * Cancels the snapshot that is being written, as when the leader's snapshot must be written
   * instead.
   */
  cancel(reason: string): void {
    this.#count++
    if (this.#isWriting) this.#end(new ClusterError('SNAPSHOT_FAILED', reason))
  }

  #problem(): string | undefined {
    const { raft, updater } = this.#source
    if (raft.receiving !== undefined || updater.isPaused)
      return 'the replica is receiving a snapshot'
    if (updater.isLoading) return 'the replica is loading a snapshot'
    return updater.appliedIndex === 0 ? 'the replica has no state yet' : undefined
  }

  #start(isLean: boolean): void {
    const { group, raft, state, updater, storage, random } = this.#source
    const { log } = raft
    const index = updater.appliedIndex
    const last = { index, term: log.termAt(index) ?? 0 }
    const id = 1 + Math.floor(random() * IDS)
    const encoder = new SnapshotEncoder(storage.checksum)
    const count = ++this.#count
    this.#isWriting = true
    let parts: Iterator<Uint8Array>
    let offset = 0
    let pieces = [encoder.head({ id, last, membership: log.membershipAt(index) })]
    const fail = (problem: string, cause?: unknown): void => {
      const message = `could not take a snapshot of "${group}": ${problem}`
      this.#end(new ClusterError('SNAPSHOT_FAILED', message, { cause }))
    }
    const writeSlice = (): void => {
      let isLast: boolean
      try {
        isLast = this.#encodeSlice(parts, encoder, pieces)
      } catch (error) {
        fail(messageOf(error), error)
        return
      }
      storage.writeSnapshot(offset, pieces, (isWritten) => {
        if (count !== this.#count) return
        offset += pieces.reduce((sum, { length }) => sum + length, 0)
        pieces = []
        if (!isWritten) fail('the disk is full', NO_SPACE)
        else if (!isLast) writeSlice()
        else storage.finishSnapshot((snapshot) => this.#finish(count, snapshot, fail))
      })
    }
    try {
      parts = this.#parts = state.save(isLean)
    } catch (error) {
      fail(messageOf(error), error)
      return
    }
    writeSlice()
  }

  /**
   * Encodes parts until the time or size limit of one slice is reached.
   * @returns whether the snapshot ends with this slice
   */
  #encodeSlice(
    parts: Iterator<Uint8Array>,
    encoder: SnapshotEncoder,
    pieces: Uint8Array[],
  ): boolean {
    const { scheduler } = this.#source
    const untilMs = scheduler.now() + SLICE_MS
    for (let bytes = 0; bytes < SLICE_BYTES && scheduler.now() < untilMs;) {
      const part = parts.next()
      if (part.done === true) {
        pieces.push(encoder.end())
        return true
      }
      pieces.push(...encoder.part(part.value))
      bytes += part.value.length
    }
    return false
  }

  #finish(
    count: number,
    snapshot: SavedSnapshot | undefined,
    fail: (problem: string) => void,
  ): void {
    if (snapshot === undefined) {
      if (count === this.#count)
        fail('the data read back from the disk differs from what was written')
      return
    }
    // Report a cancelled snapshot too, because it has reached the disk anyway.
    if (count === this.#count) this.#end(snapshot)
    else this.#done(snapshot)
  }

  #end(outcome: SavedSnapshot | ClusterError): void {
    const waiting = this.#waiting
    this.#waiting = []
    this.#isWriting = false
    // Give up the parts of a failed snapshot, or commands would wait until they are encoded.
    this.#parts?.return?.()
    this.#parts = undefined
    this.#done(outcome)
    for (const done of waiting) done(outcome)
  }
}
