/**
 * Keeps the state of a replica at the commit index. It applies entries and loads snapshots in time
 * slices, between which it yields to the event loop.
 */
import { messageOf } from '../../../common/base/thrown-text.ts'
import type { Membership } from '../../consensus/raft/membership.ts'
import type { SavedSnapshot } from '../../consensus/log/saved-state.ts'
import type { Raft } from '../../consensus/raft/raft-state.ts'
import { type SchedulerLike, Subscription, timer } from 'rxjs'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import { SnapshotDecoder } from '../../consensus/log/snapshot-bytes.ts'
import type { Storage } from '../../consensus/log/storage.ts'
import { type EntryBlock, type Index, lastIndexOf } from '../../consensus/raft/raft-log.ts'

/**
 * Maximum bytes of entries per batch, unless one block is larger. They take about a millisecond to
 * apply.
 */
const APPLY_BYTES_MAX = 128 * 1024
/**
 * The size of a read from the disk. It is large because a read verifies whole records, so smaller
 * reads would repeat most of that work.
 */
const FETCH_BYTES_MAX = 2 * 1024 * 1024
/** The time after which applying yields to the event loop. */
const SLICE_MS = 5
/** The bytes of a snapshot that are loaded at once, which takes a few milliseconds. */
const LOAD_BYTES_MAX = 256 * 1024
/**
 * Maximum overhead of a block on the disk: the block's head, a record's head, padding and a seal
 * record.
 */
const STORED_BLOCK_BYTES = 208
/**
 * The delay before retrying with the newer snapshot, if the one that is being loaded has been
 * replaced.
 */
const REPLACED_MS = 10

/** The state machine, as a replica drives it: see `Applier`. */
export interface DrivenState {
  /** @throws ClusterError if the state machine cannot go on */
  apply(block: EntryBlock): void
  save(isLean: boolean): Iterator<Uint8Array>
  encodeAhead(): boolean
  startLoading(membership: Membership): void
  load(part: Uint8Array): void
  finishLoading(): void
}

/** The callbacks that report the progress of the state. */
export interface StateHandler {
  /** Entries were applied. `bytes` is an upper bound on their size on the disk. */
  onApplied(bytes: number): void
  /** `appliedIndex` has advanced, by one block of entries or to a snapshot. */
  onAdvanced(): void
  /** The read may run now. */
  onReadable(ticket: unknown): void
  /** A snapshot has replaced the state. The results of the commands in it were not reported. */
  onRestored(): void
  onFailed(error: ClusterError): void
}

/** A read that waits until its index is applied. */
interface WaitingRead {
  readonly ticket: unknown
  readonly index: Index
}

/** The state of one replica, from the opening of its storage to `close`. */
export class StateUpdater {
  /** The index of the last entry that has been applied to the state. */
  appliedIndex: Index = 0
  readonly #raft: Raft
  readonly #storage: Storage
  readonly #scheduler: SchedulerLike
  readonly #state: DrivenState
  readonly #handler: StateHandler
  readonly #subscriptions = new Subscription()
  #reads: WaitingRead[] = []
  /** Committed blocks after `appliedIndex` that were read from the disk, in reverse order. */
  #fetched: EntryBlock[] = []
  /** Whether entries are being applied, or a snapshot is being loaded. */
  #isBusy = false
  /** Counts snapshot loads, so that work begun before the latest load is ignored. */
  #loads = 0
  #isPaused = false
  #isRestoring = false
  /** The work that waits for the end of the block that is being applied, if there is one. */
  #afterBlock: (() => void)[] | undefined

  constructor(
    raft: Raft,
    storage: Storage,
    scheduler: SchedulerLike,
    state: DrivenState,
    handler: StateHandler,
  ) {
    this.#raft = raft
    this.#storage = storage
    this.#scheduler = scheduler
    this.#state = state
    this.#handler = handler
    if (raft.snapshot !== undefined) this.restore(raft.snapshot)
  }

  /** Whether a snapshot is being loaded: there is no state to save. */
  get isLoading(): boolean {
    return this.#isRestoring || this.appliedIndex < (this.#raft.snapshot?.last.index ?? 0)
  }

  /** Whether the state is known to be wrong, and waits for a snapshot. */
  get isPaused(): boolean {
    return this.#isPaused
  }

  /** Applies no entry and serves no linearizable read until `resume`. */
  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#serveReads()
    this.applyCommitted()
  }

  close(): void {
    this.#loads++
    this.#isBusy = true
    this.#subscriptions.unsubscribe()
  }

  /** Calls `onReadable` as soon as the entry at `index` is applied. */
  addRead(read: WaitingRead): void {
    if (this.#isPaused || this.#isRestoring) this.#reads.push(read)
    else if (read.index <= this.appliedIndex) this.#handler.onReadable(read.ticket)
    else this.#reads.push(read)
  }

  /**
   * Whether a block is being applied, so that the state is ahead of `appliedIndex`. The subscribers
   * of its commands run at that time.
   */
  get isInBlock(): boolean {
    return this.#afterBlock !== undefined
  }

  /**
   * Runs `work` after the current block, unless that block fails, or the updater closes or restores
   * first. Call it only while `isInBlock`.
   */
  afterBlock(work: () => void): void {
    const load = this.#loads
    this.#afterBlock?.push(() => load === this.#loads && work())
  }

  /** Applies the committed entries. If that takes long, it continues in later tasks. */
  applyCommitted(): void {
    if (this.#isBusy) return
    const untilMs = this.#scheduler.now() + SLICE_MS
    this.#isBusy = true
    while (this.appliedIndex < this.#raft.commitIndex && !this.#isPaused) {
      if (!this.#state.encodeAhead() && !this.#applyNext()) return
      if (this.#scheduler.now() < untilMs) continue
      this.#later(() => this.#continue(), 0)
      return
    }
    this.#isBusy = false
  }

  /** Replaces the state with a snapshot. */
  restore(snapshot: SavedSnapshot): void {
    const load = ++this.#loads
    const { id, last } = snapshot
    const decoder = new SnapshotDecoder(this.#storage.checksum)
    this.#isBusy = true
    this.#isRestoring = true
    this.#fetched = []
    const loadFrom = (offset: number): void => {
      this.#storage.readSnapshot(id, offset, LOAD_BYTES_MAX, (bytes) => {
        if (load !== this.#loads) return
        if (bytes.length === 0 && offset < snapshot.bytes) {
          this.#later(() => this.restore(this.#raft.snapshot ?? snapshot), REPLACED_MS)
          return
        }
        if (!this.#load(decoder, bytes)) return
        if (!decoder.isWhole) {
          loadFrom(offset + bytes.length)
          return
        }
        this.#state.finishLoading()
        this.appliedIndex = last.index
        this.#isRestoring = false
        this.#handler.onAdvanced()
        this.#handler.onRestored()
        this.#serveReads()
        this.#continue()
      })
    }
    this.#state.startLoading(snapshot.membership)
    loadFrom(0)
  }

  /** @returns whether the bytes were loaded */
  #load(decoder: SnapshotDecoder, bytes: Uint8Array): boolean {
    const advice = 'replace this replica with one that has an empty folder'
    try {
      for (const part of decoder.push(bytes)) this.#state.load(part)
    } catch (error) {
      const reason = messageOf(error)
      const message = `the state machine cannot load its snapshot (${reason})`
      this.#handler.onFailed(new ClusterError('SNAPSHOT_FAILED', message, { cause: error }))
      return false
    }
    if (!decoder.isDamaged) return true
    this.#handler.onFailed(new ClusterError('STORAGE_FAILED', `a snapshot is damaged: ${advice}`))
    return false
  }

  #continue(): void {
    this.#isBusy = false
    this.applyCommitted()
  }

  /** @returns false if the entries must first be read from the disk, or the state machine has failed */
  #applyNext(): boolean {
    const { log } = this.#raft
    const fetched = this.#fetched.pop()
    const blocks = fetched ? [fetched] : log.blocksFrom(this.appliedIndex + 1, APPLY_BYTES_MAX)
    if (blocks !== undefined) return this.#applyBlocks(blocks)
    this.#fetchCommitted()
    return false
  }

  /** Reads committed entries that are no longer in memory, as after a restart. */
  #fetchCommitted(): void {
    const load = this.#loads
    this.#storage.read(this.appliedIndex + 1, FETCH_BYTES_MAX, (blocks) => {
      if (load !== this.#loads) return
      const { log, commitIndex } = this.#raft
      // Keep only committed blocks whose term matches, because the disk may still have entries that
      // a new leader has replaced.
      this.#fetched = blocks
        .filter((one) => lastIndexOf(one) <= commitIndex && log.termAt(one.first) === one.term)
        .toReversed()
      this.#continue()
    })
  }

  /** @returns false if the state machine has failed */
  #applyBlocks(blocks: readonly EntryBlock[]): boolean {
    let bytes = 0
    for (const block of blocks) {
      if (lastIndexOf(block) > this.#raft.commitIndex || this.#isPaused) break
      const afterBlock: (() => void)[] = (this.#afterBlock = [])
      try {
        this.#state.apply(block)
      } catch (error) {
        if (!(error instanceof ClusterError)) throw error
        this.#handler.onFailed(error)
        return false
      } finally {
        this.#afterBlock = undefined
      }
      this.appliedIndex = lastIndexOf(block)
      bytes += STORED_BLOCK_BYTES + block.bytes.length
      this.#handler.onAdvanced()
      for (const work of afterBlock) work()
      // End the batch if a snapshot or a backup has begun, so that it is encoded in slices.
      if (this.#state.encodeAhead()) break
    }
    this.#serveReads()
    this.#handler.onApplied(bytes)
    return true
  }

  #serveReads(): void {
    if (this.#reads.length === 0 || this.#isPaused || this.#isRestoring) return
    const ready = this.#reads.filter(({ index }) => index <= this.appliedIndex)
    this.#reads = this.#reads.filter(({ index }) => index > this.appliedIndex)
    for (const { ticket } of ready) this.#handler.onReadable(ticket)
  }

  #later(work: () => void, delayMs: number): void {
    const load = this.#loads
    const run = (): void => {
      if (load === this.#loads) work()
    }
    this.#subscriptions.add(timer(delayMs, this.#scheduler).subscribe(run))
  }
}
