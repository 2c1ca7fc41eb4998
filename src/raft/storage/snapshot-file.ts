/** The file `snapshot`, which is replaced atomically once the next snapshot is durable. */
import { removeIfThere } from '../../common/files/space.ts'
import { isShortage } from '../../common/files/shortage.ts'
import type { Files, FilesError, OpenFile } from '../../common/ports/files.ts'
import { type Steps, call } from '../../common/files/steps.ts'
import type { Checksum } from '../../common/codec/bytes/checksum.ts'
import type { SavedSnapshot } from '../consensus/log/saved-state.ts'
import { SnapshotDecoder } from '../consensus/log/snapshot-bytes.ts'

/** The name of the file. */
export const SNAPSHOT_FILE = 'snapshot'
/** The name of the next snapshot while it is being written. */
export const NEW_SNAPSHOT_FILE = 'snapshot.new'
const READ_BYTES = 1_048_576
/**
 * The interval at which a snapshot is synced, in bytes, so that a sync of the log waits for only
 * about that much data.
 */
const SYNC_BYTES = 4_194_304

/** Verifies the snapshot of a folder and returns it, or undefined if it is damaged. */
export function* checkSnapshot(files: Files, checksum: Checksum): Steps<SavedSnapshot | undefined> {
  const file = yield* call<OpenFile>((done) => files.open(SNAPSHOT_FILE, false, done))
  const decoder = new SnapshotDecoder(checksum)
  let bytes = 0
  let part: Uint8Array
  do {
    part = yield* call<Uint8Array>((done) => file.read(bytes, READ_BYTES, done))
    decoder.push(part)
    bytes += part.length
  } while (part.length === READ_BYTES && !decoder.isDamaged)
  yield* call((done) => file.close(done))
  return savedSnapshot(decoder, bytes)
}

function savedSnapshot(
  { head, isWhole, isDamaged }: SnapshotDecoder,
  bytes: number,
): SavedSnapshot | undefined {
  return head === undefined || !isWhole || isDamaged ? undefined : { ...head, bytes }
}

/** Writes the next snapshot, and reads the current one. Its operations must not overlap. */
export class SnapshotFile {
  readonly #files: Files
  readonly #checksum: Checksum
  #id: number | undefined
  #present: OpenFile | undefined
  /**
   * Replaced snapshots that are still being read, by id. Each file is unlinked or a temporary copy,
   * and exists only while it is open.
   */
  readonly #replaced = new Map<number, OpenFile>()
  #keptIds: readonly number[] = []
  #new: OpenFile | undefined
  #decoder: SnapshotDecoder
  #bytes = 0
  #bytesSynced = 0

  /** @param id the id of the current snapshot */
  constructor(files: Files, checksum: Checksum, id: number | undefined) {
    this.#files = files
    this.#checksum = checksum
    this.#id = id
    this.#decoder = new SnapshotDecoder(checksum)
  }

  /**
   * Appends bytes to the new snapshot. Offset 0 starts a new one.
   * @returns false if `offset` does not continue the bytes written so far
   */
  *write(offset: number, parts: readonly Uint8Array[]): Steps<boolean> {
    if (offset === 0) yield* this.#begin()
    const file = this.#new
    if (file === undefined || offset !== this.#bytes) return false
    yield* call((done) => file.write(offset, parts, done))
    for (const part of parts) this.#decoder.push(part)
    this.#bytes += parts.reduce((sum, { length }) => sum + length, 0)
    if (this.#bytes - this.#bytesSynced >= SYNC_BYTES) {
      yield* call((done) => file.sync(done))
      this.#bytesSynced = this.#bytes
    }
    return true
  }

  /** Whether the membership of the new snapshot has a version. */
  get isVersioned(): boolean {
    return this.#decoder.head?.membership.version !== undefined
  }

  /** Makes the new snapshot the current one. Returns undefined if it is damaged or incomplete. */
  *finish(): Steps<SavedSnapshot | undefined> {
    const file = this.#new
    const snapshot = savedSnapshot(this.#decoder, this.#bytes)
    if (file === undefined || snapshot === undefined) return undefined
    yield* call((done) => file.sync(done))
    yield* this.#keepPresent()
    yield* this.#closeNamed()
    yield* call((done) => this.#files.rename(NEW_SNAPSHOT_FILE, SNAPSHOT_FILE, done))
    yield* call((done) => this.#files.syncFolder(done))
    this.#id = snapshot.id
    return snapshot
  }

  /**
   * Keeps these snapshots readable after they are replaced, and closes all other replaced
   * snapshots.
   */
  *keep(ids: readonly number[]): Steps<void> {
    this.#keptIds = ids
    for (const [id, file] of this.#replaced) {
      if (!ids.includes(id) && this.#replaced.delete(id)) yield* call((done) => file.close(done))
    }
  }

  /** Returns bytes of the snapshot with this id, or no bytes if it was replaced and not kept. */
  *read(id: number, offset: number, bytes: number): Steps<Uint8Array> {
    const open = (): Steps<OpenFile> => call((done) => this.#files.open(SNAPSHOT_FILE, false, done))
    const file = id === this.#id ? (this.#present ??= yield* open()) : this.#replaced.get(id)
    if (file === undefined) return new Uint8Array()
    return yield* call<Uint8Array>((done) => file.read(offset, bytes, done))
  }

  /** Removes the unfinished snapshot. Returns whether there was one. */
  *discard(): Steps<boolean> {
    const file = this.#new
    if (file === undefined) return false
    this.#new = undefined
    yield* call((done) => file.close(done))
    return yield* removeIfThere(this.#files, NEW_SNAPSHOT_FILE)
  }

  /** Closes the files. */
  *close(): Steps<void> {
    yield* this.keep([])
    yield* this.#closeNamed()
  }

  /** Keeps the current snapshot readable after its replacement, if a transfer is reading it. */
  *#keepPresent(): Steps<void> {
    const [id, file, { openCopy }] = [this.#id, this.#present, this.#files]
    if (id === undefined || file === undefined || !this.#keptIds.includes(id)) return
    if (openCopy === undefined) {
      this.#replaced.set(id, file)
      this.#present = undefined
      return
    }
    try {
      this.#replaced.set(id, yield* call<OpenFile>((done) => openCopy(SNAPSHOT_FILE, done)))
    } catch (error) {
      // Ignore a lack of space or file descriptors: without the copy, the transfer restarts with
      // the new snapshot.
      if (!isShortage(error as FilesError)) throw error
    }
  }

  *#closeNamed(): Steps<void> {
    for (const file of [this.#present, this.#new]) {
      if (file !== undefined) yield* call((done) => file.close(done))
    }
    this.#present = undefined
    this.#new = undefined
  }

  *#begin(): Steps<void> {
    const former = this.#new
    this.#new = undefined
    if (former !== undefined) yield* call((done) => former.close(done))
    const file = yield* call<OpenFile>((done) => this.#files.open(NEW_SNAPSHOT_FILE, true, done))
    this.#new = file
    yield* call((done) => file.truncate(0, done))
    this.#decoder = new SnapshotDecoder(this.#checksum)
    this.#bytes = 0
    this.#bytesSynced = 0
  }
}
