/**
 * Implements `Storage` on a folder of files, with one log for entries, truncations, terms and
 * votes.
 */
import { type EntryBlock, type Index, isAsNew } from '../consensus/raft/raft-log.ts'
import { type LogFolder, type OpenedLog, openLog } from './open-log.ts'
import type {
  DiskUse,
  ShutdownState,
  ReplicaName,
  Storage,
  StorageHandler,
} from '../consensus/log/storage.ts'
import { type Steps, call, runSteps } from '../../common/files/steps.ts'
import type { Checksum } from '../../common/codec/bytes/checksum.ts'
import { ClusterError } from '../../common/model/cluster-error.ts'
import type { Files, FilesError } from '../../common/ports/files.ts'
import { LogReader } from './log-reader.ts'
import { RETRY_MS, isShortage, lacksDescriptor, lacksSpace } from '../../common/files/shortage.ts'
import type { LogWrite, SavedSnapshot } from '../consensus/log/saved-state.ts'
import { LogWriter, type OpenLog } from './log-writer.ts'
import { SnapshotFile } from './snapshot-file.ts'
import { type SavedIdentity, VERSIONED_FORMAT, writeIdentity } from './identity-file.ts'
import {
  RESERVE_FILE,
  folderBytes,
  freeBytes,
  removeIfThere,
  withRoom,
} from '../../common/files/space.ts'
import type { SegmentSupply } from './segment-supply.ts'
import { StepsQueue } from '../../common/files/steps-queue.ts'
import { readBlocks } from './format/read-blocks.ts'
import { runTask } from '../../common/ports/environment.ts'
import { SEGMENT_BYTES } from './segments.ts'

/** The next snapshot is expected to be at most this many times as large as the current one. */
const SNAPSHOT_GROWTH = 1.25

/** The options of a log. */
export interface LogStorageOptions {
  /** The size of a large segment, in bytes: a multiple of 8. Default: 64 MiB. */
  readonly segmentBytes?: number
}

/**
 * Returns the log of a replica in a folder.
 *
 * @param checksum such as `crc32` of `node:zlib`
 */
export function logStorage(
  files: Files,
  environment: LogFolder['environment'],
  checksum: Checksum,
  { segmentBytes = SEGMENT_BYTES }: LogStorageOptions = {},
): Storage {
  return new LogStorage({ files, environment, checksum, segmentBytes })
}

class LogStorage implements Storage {
  readonly checksum: Checksum
  missing: string | undefined
  readonly #folder: LogFolder
  readonly #reader: LogReader
  /**
   * Serializes reads and removals of segments, so that no segment is removed while it is being
   * read.
   */
  readonly #logQueue = new StepsQueue()
  readonly #snapshotQueue = new StepsQueue()
  #handler: StorageHandler | undefined
  #isOpening = false
  #isLocked = false
  #isClosing = false
  #hasFailed = false
  #isFull = false
  /**
   * File operations to retry once the missing folder is back. Failing them would lose the state in
   * memory too.
   */
  readonly #postponed: (() => void)[] = []
  #identity: SavedIdentity | undefined
  #log: OpenLog | undefined
  #writer: LogWriter | undefined
  #snapshot: SnapshotFile | undefined
  #snapshotBytes = 0
  /** Writes that wait until the identity file has been upgraded to the format that they need. */
  #held: LogWrite[] = []
  /**
   * The last index of a snapshot that is ahead of the durable log. Until the log reaches this
   * index, each write is followed by a compaction, because the snapshot already covers its entries.
   */
  #coveredIndex: Index | undefined
  #shutdownState: ShutdownState | undefined
  #closed: (() => void) | undefined

  constructor(folder: LogFolder) {
    this.#folder = folder
    this.checksum = folder.checksum
    this.#reader = new LogReader(folder.files)
  }

  get blockedMs(): number {
    return this.#log?.blocked?.totalMs ?? 0
  }

  open(owner: ReplicaName, memoryBytesMax: number, handler: StorageHandler): void {
    this.#handler = handler
    this.#isOpening = true
    runSteps(
      this.#open(owner, memoryBytesMax),
      ({ log, saved, identity }) => {
        this.#isOpening = false
        this.#identity = identity
        this.#log = log
        const { files, checksum } = this.#folder
        this.#snapshot = new SnapshotFile(files, checksum, saved.snapshot?.id)
        this.#snapshotBytes = saved.snapshot?.bytes ?? 0
        this.#writer = new LogWriter(log, {
          measured: (report) => handler.measured?.(report),
          skipped: (bytes) => handler.skipped?.(bytes),
          discardSnapshot: () => this.#discardSnapshot(),
          written: (number) => {
            if (this.#coveredIndex !== undefined) this.compact(this.#coveredIndex)
            handler.written(number)
          },
          fullChanged: (isFull) => {
            this.#isFull = isFull
            handler.fullChanged(isFull || this.missing !== undefined)
          },
          failed: (error) => this.#fail(error),
        })
        files.onMissing = (repeat) => {
          if (this.#isClosing) return false
          this.#postponed.push(repeat)
          this.#later(() => this.#lookForFolder())
          return true
        }
        if (this.#closed === undefined) handler.opened(saved)
        else this.#close()
      },
      (error) => {
        this.#release(() => {
          this.#isOpening = false
          this.#fail(error)
          this.#close()
        })
      },
    )
  }

  write(write: LogWrite): void {
    const needsFormat =
      this.#identity?.format !== VERSIONED_FORMAT &&
      write.blocks.some(({ membership }) => membership?.version !== undefined)
    if (!needsFormat && this.#held.length === 0) {
      this.#writer?.write(write)
      return
    }
    if (this.#held.push(write) > 1) return
    const release = (): void => {
      for (const held of this.#held.splice(0)) this.#writer?.write(held)
    }
    // Use the snapshot queue, which serializes the writes of the identity file.
    this.#queue(this.#snapshotQueue, () => this.#raiseFormat(), release)
  }

  read(from: Index, bytesMax: number, done: (blocks: readonly EntryBlock[]) => void): void {
    this.#queue(this.#logQueue, () => this.#whenPossible(() => this.#read(from, bytesMax)), done)
  }

  compact(index: Index): void {
    const steps = () => this.#removeSegments(index)
    this.#queue(this.#logQueue, steps, () => undefined)
  }

  plan(logBytes: number): void {
    this.#later(() => this.#writer?.supply.plan(logBytes))
  }

  shrink(done: () => void): void {
    this.#queue(this.#logQueue, () => this.#supply.shrink(), done)
  }

  leaveSegment(done: () => void): void {
    this.#queue(this.#logQueue, () => (this.#writer as LogWriter).leaveSegment(), done)
  }

  measure(done: (use: DiskUse) => void): void {
    this.#queue(this.#logQueue, () => this.#whenPossible(() => this.#measure()), done)
  }

  space(done: (freeBytes: number, totalBytes: number) => void): void {
    this.#lookForFolder()
    this.#folder.files.space?.(done)
  }

  writeSnapshot(
    offset: number,
    parts: readonly Uint8Array[],
    done: (isWritten: boolean) => void,
  ): void {
    this.#writer?.supply.claim(SNAPSHOT_GROWTH * this.#snapshotBytes - offset)
    this.#queue(this.#snapshotQueue, () => this.#writeSnapshot(offset, parts), done)
  }

  finishSnapshot(done: (snapshot: SavedSnapshot | undefined) => void): void {
    const finished = (snapshot: SavedSnapshot | undefined): void => {
      const release = this.#supply.finishClaim()
      done(snapshot)
      // Release the snapshot's claim on disk space only after the compaction that `done` has
      // queued, so that the reserve file is the last resort.
      this.#queue(this.#logQueue, function* () {}, release)
    }
    this.#queue(this.#snapshotQueue, () => this.#finishSnapshot(), finished)
  }

  keepSnapshots(ids: readonly number[]): void {
    const keep = (): Steps<void> => this.#snapshotFile.keep(ids)
    this.#queue(this.#snapshotQueue, keep, () => undefined)
  }

  readSnapshot(id: number, offset: number, bytes: number, done: (bytes: Uint8Array) => void): void {
    const read = (): Steps<Uint8Array> => this.#snapshotFile.read(id, offset, bytes)
    this.#queue(this.#snapshotQueue, () => this.#whenPossible(read), done)
  }

  close(done: () => void, shutdownState?: ShutdownState): void {
    this.#shutdownState = shutdownState
    this.#isClosing = true
    this.#closed = done
    this.#later(() => this.#close())
    for (const repeat of this.#postponed.splice(0)) this.#later(repeat)
  }

  get #snapshotFile(): SnapshotFile {
    return this.#snapshot as SnapshotFile
  }

  get #supply(): SegmentSupply {
    return (this.#writer as LogWriter).supply
  }

  #lookForFolder(): void {
    if (this.#isClosing) return
    const before = this.missing
    this.missing = this.#folder.files.findMissing?.()?.message
    const isThere = this.missing === undefined
    if (this.missing !== before) this.#handler?.fullChanged(this.#isFull || !isThere)
    if (isThere) for (const repeat of this.#postponed.splice(0)) repeat()
  }

  *#measure(): Steps<DiskUse> {
    const { files } = this.#folder
    const smallLogBytes = 3 * this.#supply.smallestBytes
    return {
      folderBytes: yield* folderBytes(files),
      freeBytes: yield* freeBytes(files),
      smallLogBytes,
    }
  }

  *#open(owner: ReplicaName, memoryBytesMax: number): Steps<OpenedLog> {
    yield* call((done) => this.#folder.files.lock(done))
    this.#isLocked = true
    const opened = yield* openLog(this.#folder, owner, memoryBytesMax, this.#reader)
    yield* this.#reader.close()
    return opened
  }

  /** Adds steps to a queue asynchronously, so that they never run inside the current call. */
  #queue<Result>(
    queue: StepsQueue,
    steps: () => Steps<Result>,
    done: (result: Result) => void,
  ): void {
    this.#later(() => {
      if (!this.#hasFailed) queue.run(steps, done, (error) => this.#fail(error))
    })
  }

  *#raiseFormat(): Steps<void> {
    if (this.#identity === undefined || this.#identity.format === VERSIONED_FORMAT) return
    const { files, checksum } = this.#folder
    const next = { ...this.#identity, format: VERSIONED_FORMAT }
    const write = (): Steps<void> => writeIdentity(files, next, checksum)
    yield* this.#whenPossible(() => withRoom(write, () => this.#supply.makeRoom()), isShortage)
    this.#identity = next
  }

  /**
   * Runs repeatable steps, and retries them after each temporary error, unless the storage is
   * closing.
   */
  *#whenPossible<Result>(steps: () => Steps<Result>, passes = lacksDescriptor): Steps<Result> {
    const { scheduler } = this.#folder.environment
    for (;;) {
      try {
        return yield* steps()
      } catch (error) {
        if (!passes(error as FilesError) || this.#isClosing) throw error
      }
      yield* call((done) => void scheduler.schedule(() => done(undefined), RETRY_MS))
    }
  }

  *#read(from: Index, bytesMax: number): Steps<readonly EntryBlock[]> {
    const [log, writer] = [this.#log, this.#writer]
    if (log === undefined || writer === undefined) return []
    for (;;) {
      const { truncations } = log.index
      const isThere = log.index.find(from) >= 0 && from <= writer.last.index
      const blocks = yield* this.#reader.run(readBlocks(log.index, from, bytesMax, log.format))
      if (blocks.length > 0 || !isThere) return blocks
      if (truncations === log.index.truncations) throw damaged(from)
    }
  }

  /** Removes the segments that have no entry after `index`. */
  *#removeSegments(index: Index): Steps<void> {
    const [log, writer] = [this.#log as OpenLog, this.#writer as LogWriter]
    const isCovered = writer.last.index <= index
    this.#coveredIndex = writer.last.index < index ? index : undefined
    if (isCovered) log.index.clear()
    // Keep the segment of the last record, because that record has the term and the vote.
    const first = isCovered ? writer.lastSegment : log.index.compactTo(index)
    if (first === undefined) return
    yield* this.#reader.close()
    yield* writer.supply.removeBefore(first)
  }

  /**
   * Makes the new snapshot current, and saves the segment at which the next start begins to read.
   */
  *#finishSnapshot(): Steps<SavedSnapshot | undefined> {
    if (this.#snapshotFile.isVersioned) yield* this.#raiseFormat()
    const snapshot = yield* this.#snapshotFile.finish()
    this.#snapshotBytes = snapshot?.bytes ?? this.#snapshotBytes
    const { files, checksum } = this.#folder
    const [identity, index] = [this.#identity, this.#log?.index]
    if (snapshot === undefined || identity === undefined || index === undefined) return snapshot
    const segment = index.at(index.find(snapshot.last.index + 1))?.place.segment
    if (segment === undefined || segment === identity.segment) return snapshot
    const next = { ...identity, segment }
    try {
      yield* writeIdentity(files, next, checksum)
      this.#identity = next
    } catch (error) {
      // Ignore a lack of space or file descriptors: the next start merely reads more segments, as
      // it would after a power failure at this point.
      if (!isShortage(error as FilesError)) throw error
    }
    return snapshot
  }

  *#writeSnapshot(offset: number, parts: readonly Uint8Array[]): Steps<boolean> {
    this.#supply.giveUpOld()
    try {
      const write = (): Steps<boolean> => this.#snapshotFile.write(offset, parts)
      return yield* withRoom(write, () => this.#supply.makeRoom())
    } catch (error) {
      if (!isShortage(error as FilesError)) throw error
      yield* this.#snapshotFile.discard()
      this.#supply.release()
      return false
    }
  }

  /** Queues the removal of an abandoned snapshot. The log then retries its write. */
  #discardSnapshot(): void {
    const discard = (): Steps<boolean> => this.#snapshotFile.discard()
    this.#queue(this.#snapshotQueue, discard, (wasThere) => {
      if (wasThere) this.#supply.release()
    })
  }

  /**
   * Drops the queued operations, and closes the files once the running operations and the log's
   * writes have finished.
   */
  #close(): void {
    const done = this.#closed
    if (done === undefined || this.#isOpening) return
    this.#closed = undefined
    this.#logQueue.close(() => {
      this.#snapshotQueue.close(() => {
        const writer = this.#writer
        this.#writer = undefined
        if (writer === undefined) this.#release(done)
        else writer.close(() => this.#release(done))
      })
    })
  }

  #release(done: () => void): void {
    const unlock = (): void => {
      if (!this.#isLocked) {
        done()
        return
      }
      this.#isLocked = false
      this.#folder.files.close(() => done())
    }
    runSteps(this.#closeFiles(), unlock, (error) => {
      // Ignore a lack of space or file descriptors: without the saved commit index, the next start
      // is like a start after a crash.
      if (!this.#isOpening && !isShortage(error)) this.#fail(error)
      unlock()
    })
  }

  *#closeFiles(): Steps<void> {
    yield* this.#reader.close()
    if (this.#snapshot !== undefined) yield* this.#snapshot.close()
    const [identity, shutdownState] = [this.#identity, this.#shutdownState]
    if (shutdownState === undefined || identity === undefined || this.#hasFailed) return
    const { files, checksum } = this.#folder
    const { committed, hasState, disputed = identity.disputed } = shutdownState
    // Never lower the saved commit position. A recovering replica may know less than its folder
    // does.
    if (!isAsNew(committed, identity.committed ?? committed)) return
    const incarnation = hasState ? identity.incarnations.at(-1) : undefined
    const next = { ...identity, committed: { ...committed, incarnation }, disputed }
    yield* withRoom(
      () => writeIdentity(files, next, checksum),
      () => removeIfThere(files, RESERVE_FILE),
    )
  }

  #fail(error: FilesError): void {
    if (this.#hasFailed) return
    this.#hasFailed = true
    this.#handler?.failed(clusterErrorOf(error))
  }

  /** Runs `work` in a later task. */
  #later(work: () => void): void {
    runTask(this.#folder.environment, work)
  }
}

function damaged(index: Index): ClusterError {
  return new ClusterError(
    'STORAGE_FAILED',
    `entry ${index} can no longer be read from the disk: restart the replica, and the ` +
      'leader will send what is missing',
  )
}

function clusterErrorOf(error: FilesError): ClusterError {
  if (error instanceof ClusterError) return error
  const { code, message } = error
  if (code === 'LOCKED') {
    return new ClusterError(
      'STORAGE_LOCKED',
      `${message}: stop that process, or use a different folder`,
    )
  }
  if (code === 'MISSING') return new ClusterError('STORAGE_FAILED', message, { cause: error })
  if (lacksSpace(error)) {
    const advice = 'free a few megabytes, and restart the replica'
    return new ClusterError('STORAGE_FAILED', `the disk is full (${message}): ${advice}`, {
      cause: error,
    })
  }
  if (lacksDescriptor(error)) {
    return new ClusterError(
      'STORAGE_FAILED',
      `out of file descriptors (${message}): raise \`ulimit -n\`, and restart the replica`,
      { cause: error },
    )
  }
  return new ClusterError(
    'STORAGE_FAILED',
    `a disk operation failed (${message}): restart the replica once the disk works`,
    { cause: error },
  )
}
