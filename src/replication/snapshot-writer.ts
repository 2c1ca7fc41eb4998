/** Writes the state of a replica to its disk: when it is asked, and when the log has grown. */
import type { DrivenState, StateUpdater } from './state-updater.ts'
import type { SavedSnapshot } from '../consensus/log/saved-state.ts'
import type { Raft } from '../consensus/raft/raft-state.ts'
import { ClusterError } from '../model/cluster-error.ts'
import type { Random } from '../base/seeded-random.ts'
import type { SchedulerLike } from 'rxjs'
import { SnapshotEncoder } from '../consensus/log/snapshot-bytes.ts'
import type { Storage } from '../consensus/log/storage.ts'

/** After this time, or this size, the state machine lets timers and sockets run. */
const SLICE_MS = 5
const SLICE_BYTES = 1_048_576
const IDS = 2 ** 48
/** A snapshot that is being sent may make the log this many times longer. */
const SENDING_FACTOR = 4

/** Gets a snapshot that is durable, or why there is none. */
export type SnapshotDone = (outcome: SavedSnapshot | ClusterError) => void

/** What a replica takes snapshots of, and with. */
export interface SnapshotSource {
  readonly group: string
  readonly raft: Raft
  readonly state: DrivenState
  readonly updater: StateUpdater
  readonly storage: Storage
  readonly scheduler: SchedulerLike
  readonly random: Random
  /** The size of the entries after which a snapshot is due, unless the last one is larger. */
  readonly snapshotBytes: number
}

/** Takes the snapshots of one replica, one at a time. */
export class SnapshotWriter {
  readonly #source: SnapshotSource
  readonly #done: SnapshotDone
  /** The size of the entries that were applied since the last snapshot. */
  #logBytes = 0
  /** Counts the snapshots: what is left of one that was given up has no effect. */
  #count = 0
  #isWriting = false
  #waiting: SnapshotDone[] = []

  /** @param done gets every outcome */
  constructor(source: SnapshotSource, done: SnapshotDone) {
    this.#source = source
    this.#done = done
  }

  /** Counts entries that were applied, and takes a snapshot if that is due. */
  onApplied(bytes: number): void {
    this.#logBytes += bytes
    const { raft, snapshotBytes } = this.#source
    const dueBytes = Math.max(snapshotBytes, raft.snapshot?.bytes ?? 0)
    if (this.#logBytes < dueBytes || this.#isWriting || this.#problem() !== undefined) return
    // The next snapshot replaces the file that a follower is being sent.
    const isSending = [...raft.followers.values()].some(({ state }) => state === 'snapshot')
    if (!isSending || this.#logBytes >= SENDING_FACTOR * dueBytes) this.#start()
  }

  /** Takes a snapshot, or joins the one that is being written. */
  take(done: SnapshotDone): void {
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
    if (!this.#isWriting) this.#start()
  }

  /** Gives up the snapshot that is being written: the disk takes that of a leader. */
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

  #start(): void {
    const { group, raft, state, updater, storage, random } = this.#source
    const { log } = raft
    const index = updater.appliedIndex
    const last = { index, term: log.termAt(index) ?? 0 }
    const id = 1 + Math.floor(random() * IDS)
    const encoder = new SnapshotEncoder(storage.checksum)
    const count = ++this.#count
    this.#isWriting = true
    this.#logBytes = 0
    let parts: Iterator<Uint8Array>
    let offset = 0
    let pieces = [encoder.head({ id, last, membership: log.membershipAt(index) })]
    const fail = (problem: string, cause?: unknown): void => {
      const message = `no snapshot of ${group}: ${problem}`
      this.#end(new ClusterError('SNAPSHOT_FAILED', message, { cause }))
    }
    const writeSlice = (): void => {
      let isLast: boolean
      try {
        isLast = this.#encodeSlice(parts, encoder, pieces)
      } catch (error) {
        fail(error instanceof Error ? error.message : String(error), error)
        return
      }
      storage.writeSnapshot(offset, pieces, (isWritten) => {
        if (count !== this.#count) return
        offset += pieces.reduce((sum, { length }) => sum + length, 0)
        pieces = []
        if (!isWritten) fail('the disk is full')
        else if (!isLast) writeSlice()
        else storage.finishSnapshot((snapshot) => this.#finish(count, snapshot, fail))
      })
    }
    try {
      parts = state.save()
    } catch (error) {
      fail(error instanceof Error ? error.message : String(error), error)
      return
    }
    writeSlice()
  }

  /** @returns whether the snapshot ends with this slice */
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
      if (count === this.#count) fail('the disk has other bytes than were written')
      return
    }
    // It is on the disk, although it was given up since.
    if (count === this.#count) this.#end(snapshot)
    else this.#done(snapshot)
  }

  #end(outcome: SavedSnapshot | ClusterError): void {
    const waiting = this.#waiting
    this.#waiting = []
    this.#isWriting = false
    this.#done(outcome)
    for (const done of waiting) done(outcome)
  }
}
