/**
 * Replaces a state that differs from the majority's with a snapshot from that majority.
 *
 * The log is still trusted, so the replica keeps voting and storing entries. It only stops applying
 * them, and fetches a snapshot at or after its applied index, so that its state never moves back.
 */
import { ClusterError } from '../../../common/model/cluster-error.ts'
import type { Index } from '../../consensus/raft/raft-log.ts'
import type { NoteOf } from '../members/notes.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { RunningReplica } from '../replica-driver.ts'
import { TICK_MS } from '../health/replication-state.ts'
import { slackMs } from '../../consensus/raft/pace.ts'
import { replicasOf } from '../../consensus/raft/membership.ts'

/** A repair that makes no progress for this long is abandoned. */
const SILENCE_MS = 3_000
/** The pause between repairs doubles, in case they do not help. */
const PAUSE_MS = { first: 2_000, max: 600_000 } as const

interface Fetch {
  readonly donor: Pid
  /** The id of the snapshot, and how many of its bytes are written. */
  id: number
  offset: number
  isWriting: boolean
  movedMs: number
}

/** Repairs one replica, and serves the repairs of others. */
export class StateRepair {
  readonly #replica: RunningReplica
  readonly #onRepaired: (donor: Pid, index: Index) => void
  #fetch: Fetch | undefined
  #attempts = 0
  #nextMs = -Infinity
  /**
   * Until this time, the replica takes no snapshot for other replicas' repairs, because the last
   * attempt failed.
   */
  #unableUntilMs = -Infinity

  constructor(replica: RunningReplica, onRepaired: (donor: Pid, index: Index) => void) {
    this.#replica = replica
    this.#onRepaired = onRepaired
  }

  /**
   * Begins a repair, unless one is running or has just ended, or a snapshot is being received or
   * loaded. Returns whether the repair has begun.
   */
  start(majority: readonly Pid[]): boolean {
    const { raft, updater, snapshots, scheduler } = this.#replica
    const nowMs = scheduler.now()
    if (this.#fetch !== undefined || nowMs < this.#nextMs) return false
    if (raft.receiving !== undefined || updater.isLoading) return false
    if (nowMs > this.#nextMs + PAUSE_MS.max) this.#attempts = 0
    const donor = majority[this.#attempts % majority.length] as Pid
    this.#fetch = { donor, id: 0, offset: 0, isWriting: false, movedMs: nowMs }
    updater.pause()
    snapshots.cancel('the replica is being repaired')
    if (raft.role === 'leader') this.#replica.run({ type: 'transfer', to: undefined })
    this.#ask(this.#fetch)
    return true
  }

  /** Ends the repair, whether or not it has succeeded. */
  stop(): void {
    if (this.#fetch === undefined) return
    const { updater, scheduler } = this.#replica
    this.#fetch = undefined
    this.#nextMs = scheduler.now() + Math.min(PAUSE_MS.max, PAUSE_MS.first * 2 ** this.#attempts++)
    updater.resume()
  }

  tick(): void {
    const fetch = this.#fetch
    if (fetch === undefined || fetch.isWriting) return
    const { raft, link, scheduler } = this.#replica
    const nowMs = scheduler.now()
    // Count progress on a slow link as activity, because a chunk may be in transit.
    const silentMs = nowMs - Math.max(fetch.movedMs, link.movedMs) - slackMs(raft, nowMs)
    if (silentMs >= SILENCE_MS) this.stop()
    else if (silentMs >= TICK_MS / 2) this.#ask(fetch)
  }

  onNote(from: Pid, note: NoteOf<'fetch' | 'wait' | 'chunk'>): void {
    const fetch = this.#fetch
    if (note.type === 'fetch') this.#serve(from, note)
    else if (fetch?.donor !== from || fetch.isWriting) return
    else if (note.type === 'wait') fetch.movedMs = this.#replica.scheduler.now()
    else this.#write(fetch, note)
  }

  #ask({ donor, id, offset }: Fetch): void {
    const { link, updater } = this.#replica
    link.note(donor, { type: 'fetch', id, offset, index: updater.appliedIndex })
  }

  #serve(to: Pid, asked: NoteOf<'fetch'>): void {
    const { raft, link, storage, updater, compaction, scheduler } = this.#replica
    if (updater.isPaused || !replicasOf(raft.log.membership).includes(to)) return
    const { snapshot } = raft
    if (snapshot === undefined || snapshot.last.index < asked.index) {
      if (updater.appliedIndex < asked.index || scheduler.now() < this.#unableUntilMs) return
      link.note(to, { type: 'wait' })
      compaction.take((outcome) => {
        // Stop answering for a while, so that the requester times out and tries the next donor. A
        // failed write is already reported as an event here.
        if (outcome instanceof ClusterError) this.#unableUntilMs = scheduler.now() + 2 * SILENCE_MS
      })
      return
    }
    const { id, last, bytes: size } = snapshot
    const offset = id === asked.id ? asked.offset : 0
    storage.readSnapshot(id, offset, raft.tuning.appendBytesMax, (bytes) => {
      if (bytes.length === 0) return
      link.note(to, { type: 'chunk', id, index: last.index, offset, size, bytes })
    })
  }

  #write(fetch: Fetch, { id, index, offset, size, bytes }: NoteOf<'chunk'>): void {
    const { raft, storage, updater, scheduler } = this.#replica
    if (offset !== (id === fetch.id ? fetch.offset : 0)) return
    // Accept only a snapshot that this replica could have taken itself: one between its applied
    // index and its commit index.
    if (index < updater.appliedIndex || index > raft.commitIndex) return
    fetch.isWriting = true
    storage.writeSnapshot(offset, [bytes], (isWritten) => {
      if (this.#fetch !== fetch) return
      if (!isWritten || index < (raft.snapshot?.last.index ?? 0)) this.stop()
      else if (offset + bytes.length >= size) this.#finish(fetch)
      else {
        fetch.id = id
        fetch.offset = offset + bytes.length
        fetch.isWriting = false
        fetch.movedMs = scheduler.now()
        this.#ask(fetch)
      }
    })
  }

  #finish(fetch: Fetch): void {
    const { storage, updater } = this.#replica
    storage.finishSnapshot((snapshot) => {
      if (snapshot !== undefined) this.#replica.run({ type: 'snapshot-taken', snapshot })
      if (this.#fetch !== fetch) return
      if (snapshot !== undefined) updater.restore(snapshot)
      this.stop()
      if (snapshot !== undefined) this.#onRepaired(fetch.donor, snapshot.last.index)
    })
  }
}
