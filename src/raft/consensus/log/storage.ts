/** The storage port: what a replica keeps on its disk. */
import type { ClusterError } from '../../../common/model/cluster-error.ts'
import type { EntryBlock, Index, LogPosition } from '../raft/raft-log.ts'
import type { LogWrite, SavedSnapshot, SavedState } from './saved-state.ts'
import type { Checksum } from '../../../common/codec/bytes/checksum.ts'
import type { Pid } from '../../../common/model/pid.ts'

/** Whose disk it is. A storage that belongs to another replica is refused. */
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
 * The log of one replica. Its calls return at once; the handler is called in later tasks, never
 * inside a call.
 */
export interface Storage extends ReplicaStorage {
  /** That of snapshots: see `snapshot-bytes.ts`. */
  readonly checksum: Checksum
  /**
   * Reads what is there, and begins a new incarnation. Calls `opened`, or `failed`.
   *
   * @param memoryBytesMax how many bytes of the latest blocks the log keeps in memory
   */
  open(owner: ReplicaName, memoryBytesMax: number, handler: StorageHandler): void
  /** Writes behind all earlier writes. */
  write(write: LogWrite): void
  /**
   * Gives the blocks from the one that holds the entry `from`: at least one, and no more than
   * `bytesMax` bytes; none where the entry is not on the disk.
   */
  read(from: Index, bytesMax: number, done: (blocks: readonly EntryBlock[]) => void): void
  /** Forgets the entries up to `index`, which the snapshot contains; later ones stay. */
  compact(index: Index): void
  /** Says how much the log grows between two snapshots. The storage sizes its files by that. */
  plan(logBytes: number): void
  /** Gives the space of forgotten entries back to the disk, after earlier calls of `compact`. */
  shrink(done: () => void): void
  /** Lets `compact` remove all entries so far, also those that share a large file with later ones. */
  leaveSegment(done: () => void): void
  measure(done: (use: DiskUse) => void): void
  /** What has become of the folder, while it is missing. The disk then counts as full. */
  readonly missing?: string | undefined
  /** How long the results of writes and syncs have waited for a blocked event loop, in all. */
  readonly blockedMs?: number
  /**
   * Gives the size of the disk and what is free of it, and looks for the folder. A simulated disk
   * never answers.
   */
  space?(done: (freeBytes: number, totalBytes: number) => void): void
  /**
   * Writes bytes of a new snapshot behind those that were written. At offset 0 a new one begins,
   * and one that is not finished is given up. `done` gets whether they are written: a full disk
   * takes none, and what follows a gap is not written either.
   */
  writeSnapshot(
    offset: number,
    parts: readonly Uint8Array[],
    done: (isWritten: boolean) => void,
  ): void
  /**
   * Replaces the snapshot by the one that was written, once that is durable. `done` gets it, or
   * undefined where its bytes are damaged.
   */
  finishSnapshot(done: (snapshot: SavedSnapshot | undefined) => void): void
  /** Keeps these snapshots readable after they are replaced, and lets go of all others. */
  keepSnapshots(ids: readonly number[]): void
  /** Gives bytes of the snapshot with this id: none where it was replaced and not kept. */
  readSnapshot(id: number, offset: number, bytes: number, done: (bytes: Uint8Array) => void): void
  /** Finishes the writes, and releases the folder. `done` is called once, also after a failure. */
  close(done: () => void, shutdownState?: ShutdownState): void
}

/** What a replica leaves to its later runs. */
export interface ShutdownState {
  readonly committed: LogPosition
  /** Whether the next start may serve local reads from `committed`. */
  readonly hasState: boolean
  /** The end of the log, if the replica has stopped to protect it. */
  readonly disputed?: LogPosition | undefined
}

/** Learns what becomes of the calls. */
export interface StorageHandler {
  opened(saved: SavedState): void
  /** All writes up to this number are durable. */
  written(number: number): void
  /**
   * The disk is full, no file can be opened or the folder is missing, or that is over. Earlier
   * writes wait, and become durable then.
   */
  fullChanged(isFull: boolean): void
  /** The storage has looked at the disk: at the start, and whenever its files grow or shrink. */
  measured?(report: SpaceReport): void
  /** The log has grown by so many bytes that hold no entry. */
  skipped?(bytes: number): void
  /** The storage has ended: nothing is written any more, and what was not reported may be lost. */
  failed(error: ClusterError): void
}

/** How much room a storage has. */
export interface SpaceReport {
  /** What is left for a snapshot until the next report; `Infinity` if that is unknown. */
  readonly roomBytes: number
  /** A snapshot after fewer bytes of log than this would free nothing; 0 if the log is blocked. */
  readonly stepBytes: number
}

/** What a storage takes of its disk. */
export interface DiskUse {
  readonly folderBytes: number
  /** `Infinity` if that is unknown. */
  readonly freeBytes: number
  /** What the log needs at least, however often it is compacted. */
  readonly smallLogBytes: number
}
