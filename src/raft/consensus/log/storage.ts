/** The interface through which a replica persists its log and snapshots. */
import type { ClusterError } from '../../../common/model/cluster-error.ts'
import type { EntryBlock, Index, LogPosition } from '../raft/raft-log.ts'
import type { LogWrite, SavedSnapshot, SavedState } from './saved-state.ts'
import type { Checksum } from '../../../common/codec/bytes/checksum.ts'
import type { Pid } from '../../../common/model/pid.ts'

/** Identifies the owner of a storage. Opening a storage that belongs to another replica fails. */
export interface ReplicaName {
  /** The name of the group. */
  readonly group: string
  readonly pid: Pid
}

/**
 * The place where a replica keeps its log, such as `fileStorage('data/1')`. A storage object can be
 * passed to `openReplica` only once, so create a new one to restart a replica.
 */
export interface ReplicaStorage {
  open(...args: never): void
  close(done: () => void): void
}

/**
 * The storage of one replica. Its methods return at once. The handler is called in later tasks,
 * except that `write` may call `skipped`, and `space` may call `fullChanged`.
 */
export interface Storage extends ReplicaStorage {
  /** The checksum function for snapshots: see `snapshot-bytes.ts`. */
  readonly checksum: Checksum
  /**
   * Loads the saved state and begins a new incarnation. Then calls the handler's `opened` or
   * `failed`.
   * @param memoryBytesMax how many bytes of the latest blocks the log keeps in memory
   */
  open(owner: ReplicaName, memoryBytesMax: number, handler: StorageHandler): void
  /** Queues a write after all earlier writes. */
  write(write: LogWrite): void
  /**
   * Reads blocks, starting with the one that holds the entry `from`. `done` receives up to
   * `bytesMax` bytes, but at least one block. It receives no block if the entry is not on the disk.
   */
  read(from: Index, bytesMax: number, done: (blocks: readonly EntryBlock[]) => void): void
  /** Discards the entries up to `index`, which the snapshot includes. Later entries are kept. */
  compact(index: Index): void
  /**
   * Sets the expected growth of the log between two snapshots. The storage sizes its files
   * accordingly.
   */
  plan(logBytes: number): void
  /** Frees the disk space of the entries that earlier calls of `compact` have discarded. */
  shrink(done: () => void): void
  /**
   * Lets `compact` remove all current entries, even those in a large file that later entries would
   * share.
   */
  leaveSegment(done: () => void): void
  measure(done: (use: DiskUse) => void): void
  /**
   * While the folder is missing, a message that says what happened to it. The disk is then treated
   * as full.
   */
  readonly missing?: string | undefined
  /**
   * The total time that the log's completed writes and syncs have waited for a blocked event loop.
   */
  readonly blockedMs?: number
  /**
   * Reports the free and total size of the disk, and checks that the folder still exists. A
   * simulated disk never calls `done`.
   */
  space?(done: (freeBytes: number, totalBytes: number) => void): void
  /**
   * Appends bytes to the snapshot that is being written. Offset 0 starts a new snapshot and
   * discards an unfinished one. `done` receives false if disk space or file descriptors have run
   * out, or if `offset` does not continue the bytes written so far.
   */
  writeSnapshot(
    offset: number,
    parts: readonly Uint8Array[],
    done: (isWritten: boolean) => void,
  ): void
  /**
   * Makes the written snapshot durable, and replaces the current one with it. `done` receives the
   * new snapshot, or undefined if it is corrupt or incomplete.
   */
  finishSnapshot(done: (snapshot: SavedSnapshot | undefined) => void): void
  /**
   * Keeps these snapshots readable even after a newer one replaces them, and releases all other old
   * ones.
   */
  keepSnapshots(ids: readonly number[]): void
  /**
   * Reads bytes of the snapshot with this id. `done` receives no bytes if that snapshot was
   * replaced and not kept.
   */
  readSnapshot(id: number, offset: number, bytes: number, done: (bytes: Uint8Array) => void): void
  /** Finishes the writes, and releases the folder. `done` is called once, also after a failure. */
  close(done: () => void, shutdownState?: ShutdownState): void
}

/** What a replica saves at shutdown for its next start. */
export interface ShutdownState {
  readonly committed: LogPosition
  /** Whether the next start may serve local reads from `committed`. */
  readonly hasState: boolean
  /**
   * The end of the log, if the replica has stopped because a leader would overwrite committed
   * entries.
   */
  readonly disputed?: LogPosition | undefined
}

/** The callbacks through which a storage reports results and failures. */
export interface StorageHandler {
  opened(saved: SavedState): void
  /** All writes up to this number are durable. */
  written(number: number): void
  /**
   * Called when writes become blocked or unblocked. They are blocked while the disk is full, no
   * file can be opened or the folder is missing. Pending writes wait until that ends.
   */
  fullChanged(isFull: boolean): void
  /**
   * Reports the available space: at startup, when the files grow or shrink, and when the disk
   * refuses a write.
   */
  measured?(report: SpaceReport): void
  /**
   * Reports that the last `bytes` of a log file stay unused, because the next write did not fit.
   */
  skipped?(bytes: number): void
  /**
   * The storage has failed for good, and can only be closed. Writes that were not reported as
   * durable may be lost.
   */
  failed(error: ClusterError): void
}

/** How much room a storage has. */
export interface SpaceReport {
  /** The space that a snapshot may use until the next report; `Infinity` if that is unknown. */
  readonly roomBytes: number
  /**
   * How much the log must grow before a snapshot can free any space; 0 if writes to the log are
   * blocked.
   */
  readonly stepBytes: number
}

/** The disk usage of a storage. */
export interface DiskUse {
  readonly folderBytes: number
  /** `Infinity` if that is unknown. */
  readonly freeBytes: number
  /** The disk space to allow for the log, even when it is fully compacted. */
  readonly smallLogBytes: number
}
