/**
 * Preallocates the next segment before the log needs it, and recycles old segments as spares. It
 * also keeps a reserve file, which it deletes when the disk is full. Segments are numbered in this
 * order:
 *
 *     first … neededFrom … present | spares … end        and the reserve
 *
 * Only a snapshot lets the log shrink. So if space is short, the snapshot gets the space of the
 * spares and the reserve, and the log waits. The log gets that space only while no snapshot is
 * being written.
 */
import type { Files, FilesError } from '../../common/ports/files.ts'
import {
  RESERVE_FILE,
  allocate,
  fileBytes,
  freeBytes,
  removeIfThere,
  withRoom,
} from '../../common/files/space.ts'
import { RETRY_MS, isShortage, lacksDescriptor, lacksSpace } from '../../common/files/shortage.ts'
import type { SchedulerLike, Subscription } from 'rxjs'
import {
  type SegmentFile,
  type FoundSegments,
  createSegment,
  openSegment,
  segmentName,
  smallestSegment,
} from './segments.ts'
import { type Steps, call } from '../../common/files/steps.ts'
import type { SpaceReport } from '../consensus/log/storage.ts'
import { StepsQueue } from '../../common/files/steps-queue.ts'

/**
 * The number of segments that the log should fill between two snapshots. The free disk space,
 * divided by this number, also limits the size of a segment.
 */
const SEGMENTS_PER_SNAPSHOT = 8
/** The size of the reserve file, as a multiple of the smallest segment size. */
const RESERVE_SEGMENTS = 4

export interface SupplySetup {
  readonly files: Files
  readonly scheduler: SchedulerLike
  /** The size of the largest segments. */
  readonly segmentBytes: number
  readonly segments: FoundSegments
  /** The segment that the log writes to. */
  readonly segment: SegmentFile
}

/** The callbacks that report the free space, and why there is no next segment. */
export interface SupplyHandler {
  measured(report: SpaceReport): void
  /** The log is blocked, because there is no space or no file descriptor for the next segment. */
  full(): void
  /** Asks to delete an abandoned snapshot, if there is one, because the log needs its space. */
  discardSnapshot(): void
  failed(error: FilesError): void
}

/** Manages the segment files and the reserve file of one log. */
export class SegmentSupply {
  readonly #files: Files
  readonly #scheduler: SchedulerLike
  readonly #bytesMin: number
  readonly #bytesMax: number
  readonly #handler: SupplyHandler
  /** Everything that changes the files runs in this queue. */
  readonly #queue = new StepsQueue()
  /**
   * The segments before a gap in the numbering, which were kept at startup for a possible repair.
   */
  readonly #old: number[]
  #isOldNeeded = true
  #first: number
  #neededFrom: number
  #present: number
  #end: number
  /** The first spare segment, once it is open. */
  #next: SegmentFile | undefined
  /** The known sizes of the spare segments. */
  readonly #spareBytes = new Map<number, number>()
  /**
   * The expected growth of the log: see `Storage.plan`. Until it is set, no reserve file is
   * created, and a spare segment is added only if there is none.
   */
  #plannedBytes: number | undefined
  #hasReserve = false
  /**
   * The estimated free space, based on the last measurement; 0 after the disk has refused a write.
   */
  #freeBytes = Infinity
  /** The disk space that is held back for a snapshot in progress, and when that claim expires. */
  #claim = { bytes: 0, untilMs: -Infinity }
  /**
   * Whether the log may ignore the next snapshot's claim on space, because it has already waited
   * for one snapshot.
   */
  #logHasPriority = false
  #isPreparing = false
  #attempts = 0
  #retry: Subscription | undefined
  #waiting: { readonly bytes: number; readonly then: (next: SegmentFile) => void } | undefined

  constructor(setup: SupplySetup, handler: SupplyHandler) {
    this.#files = setup.files
    this.#scheduler = setup.scheduler
    this.#bytesMin = smallestSegment(setup.segmentBytes)
    this.#bytesMax = setup.segmentBytes
    this.#old = [...setup.segments.old]
    this.#first = this.#neededFrom = setup.segments.first
    this.#present = setup.segment.segment
    this.#end = setup.segments.end
    this.#handler = handler
  }

  get smallestBytes(): number {
    return this.#bytesMin
  }

  /**
   * Maximum size of a batch of merged writes, so that one record does not need more space than a
   * small disk has.
   */
  get batchBytes(): number {
    return Math.max(this.#bytesMin / 2, this.#freeBytes / SEGMENTS_PER_SNAPSHOT)
  }

  /** See `Storage.plan`. */
  plan(logBytes: number): void {
    const isFirst = this.#plannedBytes === undefined
    this.#plannedBytes = logBytes
    if (isFirst) this.#run(() => this.#review())
  }

  /**
   * Allows the segments before a gap to be removed by a compaction or on a full disk, because the
   * log has moved on without them.
   */
  giveUpOld(): void {
    this.#isOldNeeded = false
  }

  /**
   * Holds back disk space for a snapshot. The claim expires soon, so that a snapshot that stops
   * halfway does not block the log.
   */
  claim(bytes: number): void {
    const untilMs = this.#scheduler.now() + 2 * RETRY_MS
    this.#claim = { bytes: Math.max(bytes, 2 * this.#bytesMin), untilMs }
  }

  /**
   * Called when a snapshot is complete. Returns a function that releases this snapshot's claim on
   * disk space, but not a later snapshot's.
   */
  finishClaim(): () => void {
    const claim = this.#claim
    this.#logHasPriority = this.#waiting !== undefined
    return () => {
      if (this.#claim === claim) this.release()
      else if (this.#logHasPriority) this.#tryNow()
    }
  }

  /** Releases the snapshot's claim on disk space, and lets a blocked log retry. */
  release(): void {
    this.#claim = { bytes: 0, untilMs: -Infinity }
    if (this.#waiting !== undefined) this.#tryNow()
  }

  /** Preallocates the next segment, unless it is ready. */
  prepare(): void {
    if (this.#next !== undefined || this.#isPreparing || this.#retry !== undefined) return
    this.#isPreparing = true
    const attempts = this.#attempts
    const end = (): void => {
      this.#isPreparing = false
      if (this.#next !== undefined) this.#deliver()
      // Retry at once if the log has started to wait meanwhile, or if space was freed.
      else if (this.#attempts !== attempts) this.prepare()
      else this.#retryLater()
    }
    this.#run(() => this.#prepare(), end)
  }

  /** Calls `then` with the next segment as soon as there is one for a record of this size. */
  take(bytes: number, then: (next: SegmentFile) => void): void {
    this.#waiting = { bytes, then }
    this.#tryNow()
  }

  /** Handles a record that the full disk has refused. Returns whether any space was freed. */
  onRecordRefused(): Steps<boolean> {
    return this.#queued(() => this.#makeRoomForLog(true))
  }

  /**
   * Deletes the segments that the log does not need or, failing that, the reserve file. Returns
   * whether any space was freed.
   */
  makeRoom(): Steps<boolean> {
    return this.#queued(() => this.#makeRoom())
  }

  /**
   * Removes or recycles the segments before `first` in ascending order, so that a process that is
   * killed meanwhile leaves no gap.
   */
  *removeBefore(first: number): Steps<void> {
    this.#neededFrom = Math.max(this.#neededFrom, first)
    if (this.#old.length > 0) yield* this.#queued(() => this.#removeOld())
    if (this.#first >= first) return
    while (this.#first < first) yield* this.#queued(() => this.#removeFirst(true))
    yield* this.#queued(() => this.#review())
    this.release()
  }

  /** Removes all spares but one. */
  *shrink(): Steps<void> {
    yield* this.#queued(() => this.#removeSpares(1))
    yield* this.#queued(() => this.#review())
    this.release()
  }

  /** Replaces all spare segments with one of the smallest size. Returns whether that succeeded. */
  prepareSmall(): Steps<boolean> {
    return this.#queued(() => this.#prepareSmall())
  }

  /** Closes the file of the next segment. */
  close(done: () => void): void {
    this.#retry?.unsubscribe()
    this.#waiting = undefined
    this.#queue.close(() => {
      const next = this.#next
      this.#next = undefined
      if (next === undefined) done()
      else next.file.close(() => done())
    })
  }

  get #isClaimed(): boolean {
    return this.#scheduler.now() < this.#claim.untilMs
  }

  /**
   * The size for a newly created segment. Segments are small while the log is young, and if little
   * growth is expected or little space is free.
   */
  get #segmentBytes(): number {
    const share = Math.min(this.#plannedBytes ?? Infinity, this.#freeBytes) / SEGMENTS_PER_SNAPSHOT
    const count = Math.min(2 ** (this.#present + 1), Math.floor(share / this.#bytesMin))
    return Math.min(this.#bytesMax, Math.max(1, count) * this.#bytesMin)
  }

  #mayTake(bytes: number): boolean {
    if (bytes <= 0 || this.#logHasPriority || !this.#isClaimed) return true
    return this.#freeBytes - bytes >= this.#claim.bytes
  }

  *#prepare(): Steps<void> {
    try {
      yield* withRoom(
        () => this.#openNext(),
        () => this.#makeRoomForLog(this.#waiting !== undefined),
      )
    } catch (error) {
      if (!isShortage(error as FilesError)) throw error
      const mayPass = this.#isClaimed && lacksSpace(error as FilesError)
      if (this.#waiting !== undefined && !mayPass) this.#handler.full()
    }
  }

  *#openNext(): Steps<void> {
    if (this.#next !== undefined) return
    const segment = this.#present + 1
    const wasRefused = this.#freeBytes === 0
    this.#freeBytes = yield* freeBytes(this.#files)
    if (segment < this.#end) this.#setNext(yield* openSegment(this.#files, segment))
    else {
      // After a refused write, use the smallest size, because a quota does not show in the free
      // space.
      const bytes = wasRefused ? this.#bytesMin : this.#segmentBytes
      if (!this.#mayTake(bytes)) return
      this.#setNext(yield* createSegment(this.#files, segment, bytes))
      this.#freeBytes = Math.max(0, this.#freeBytes - bytes)
    }
    this.#report()
  }

  *#prepareSmall(): Steps<boolean> {
    yield* this.#removeSpares(0)
    try {
      this.#setNext(yield* createSegment(this.#files, this.#present + 1, this.#bytesMin))
      return true
    } catch (error) {
      if (isShortage(error as FilesError)) return false
      throw error
    }
  }

  #setNext(next: SegmentFile): void {
    this.#next = next
    this.#end = Math.max(this.#end, next.segment + 1)
    this.#spareBytes.set(next.segment, next.bytes)
  }

  /** Measures the free space, and recreates the reserve file if that leaves the log some room. */
  *#review(): Steps<void> {
    if (this.#plannedBytes === undefined) return
    const bytes = RESERVE_SEGMENTS * this.#bytesMin
    this.#freeBytes = yield* freeBytes(this.#files)
    if (!this.#hasReserve && this.#freeBytes >= bytes + 2 * this.#bytesMin) {
      try {
        const file = yield* allocate(this.#files, RESERVE_FILE, bytes)
        yield* call((done) => file.close(done))
        this.#hasReserve = true
        this.#freeBytes = yield* freeBytes(this.#files)
      } catch (error) {
        if (!isShortage(error as FilesError)) throw error
        if (lacksSpace(error as FilesError)) this.#freeBytes = 0
      }
    }
    this.#report()
  }

  #report(): void {
    const spareBytes = [...this.#spareBytes.values()].reduce((sum, bytes) => sum + bytes, 0)
    const roomBytes = this.#freeBytes + spareBytes - 2 * this.#segmentBytes
    this.#handler.measured({ roomBytes, stepBytes: this.#bytesMin / 2 })
  }

  *#makeRoomForLog(isBlocked: boolean): Steps<boolean> {
    this.#freeBytes = 0
    // Report the shortage first, because the replica may respond by starting a snapshot within this
    // call.
    this.#handler.measured({ roomBytes: 0, stepBytes: isBlocked ? 0 : this.#bytesMin / 2 })
    if (!isBlocked || this.#isClaimed) return false
    this.#handler.discardSnapshot()
    return yield* this.#makeRoom()
  }

  *#makeRoom(): Steps<boolean> {
    this.#freeBytes = 0
    if (yield* this.#removeOld()) return true
    const count = this.#end - this.#first
    while (this.#first < this.#neededFrom) yield* this.#removeFirst(false)
    yield* this.#removeSpares(0)
    if (this.#end - this.#first < count) return true
    this.#hasReserve = false
    return yield* removeIfThere(this.#files, RESERVE_FILE)
  }

  /**
   * Removes the segments before a gap, unless a repair may still need them.
   * @returns whether any were removed
   */
  *#removeOld(): Steps<boolean> {
    const old = this.#isOldNeeded ? [] : this.#old.splice(0)
    for (const segment of old) yield* removeIfThere(this.#files, segmentName(segment))
    return old.length > 0
  }

  *#removeFirst(mayReuse: boolean): Steps<void> {
    if (this.#first >= this.#neededFrom) return
    const name = segmentName(this.#first)
    const bytes = mayReuse ? yield* this.#reusableBytes(name) : undefined
    if (bytes === undefined) yield* call((done) => this.#files.remove(name, done))
    else {
      // Recycle the file as a spare, which saves filling a new one with zeros.
      yield* call((done) => this.#files.rename(name, segmentName(this.#end), done))
      // Make the new name durable before the log writes to the file.
      yield* call((done) => this.#files.syncFolder(done))
      this.#spareBytes.set(this.#end++, bytes)
    }
    this.#first++
  }

  /** Returns the size of an old segment if the log can use it as a spare. */
  *#reusableBytes(name: string): Steps<number | undefined> {
    const wanted = this.#segmentBytes
    const sparesMax = Math.min(SEGMENTS_PER_SNAPSHOT, (this.#plannedBytes ?? wanted) / wanted)
    if (this.#end - this.#present - 1 >= sparesMax) return undefined
    try {
      const bytes = yield* fileBytes(this.#files, name)
      // Do not reuse a file below the minimum size, because recovery would mistake it for a
      // truncated log.
      return bytes >= Math.max(this.#bytesMin, wanted / 2) && bytes < 2 * wanted ? bytes : undefined
    } catch (error) {
      if (lacksDescriptor(error as FilesError)) return undefined
      throw error
    }
  }

  *#removeSpares(kept: number): Steps<void> {
    while (this.#end > this.#present + 1 + kept) {
      const segment = --this.#end
      const next = this.#next
      this.#spareBytes.delete(segment)
      if (next?.segment === segment) {
        this.#next = undefined
        yield* call((done) => next.file.close(done))
      }
      yield* call((done) => this.#files.remove(segmentName(segment), done))
      // Sync after each removal, because recovery would mistake a spare after a gap for the log.
      yield* call((done) => this.#files.syncFolder(done))
    }
  }

  #tryNow(): void {
    this.#attempts++
    this.#retry?.unsubscribe()
    this.#retry = undefined
    if (this.#next === undefined) this.prepare()
    else this.#deliver()
  }

  #deliver(): void {
    const [waiting, next] = [this.#waiting, this.#next]
    if (waiting === undefined || next === undefined) return
    if (!this.#mayTake(waiting.bytes - next.bytes)) return this.#retryLater()
    this.#waiting = undefined
    this.#logHasPriority = false
    this.#next = undefined
    this.#present = next.segment
    this.#spareBytes.delete(next.segment)
    waiting.then(next)
  }

  #retryLater(): void {
    this.#retry ??= this.#scheduler.schedule(() => this.#tryNow(), RETRY_MS)
  }

  #run(steps: () => Steps<void>, done: () => void = () => undefined): void {
    this.#queue.run(steps, done, (error) => this.#handler.failed(error))
  }

  #queued<Result>(steps: () => Steps<Result>): Steps<Result> {
    return call<Result>((done) => this.#queue.run(steps, (result) => done(undefined, result), done))
  }
}
