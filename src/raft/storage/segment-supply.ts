/**
 * Provides the next segment before the log needs it, and takes back old ones.
 *
 *     first … neededFrom … present | spares … end        and the reserve
 *
 * Only a snapshot frees the log. So if space is short, the snapshot comes first: it gets the spares
 * and the reserve, and the log waits. The log gets them only while no snapshot is being written.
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

/** The log between two snapshots fills this many segments. A segment takes as much of the room. */
const SEGMENTS_PER_SNAPSHOT = 8
/** The size of the reserve, in smallest segments. */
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

/** Learns how much space there is, and why there is no next segment. */
export interface SupplyHandler {
  measured(report: SpaceReport): void
  /** The log waits for the next segment: there is no space, or no descriptor to open it with. */
  full(): void
  /** The log needs the space of a snapshot that was begun and left, if there is one. */
  discardSnapshot(): void
  failed(error: FilesError): void
}

/** The segments and the reserve of one log. */
export class SegmentSupply {
  readonly #files: Files
  readonly #scheduler: SchedulerLike
  readonly #bytesMin: number
  readonly #bytesMax: number
  readonly #handler: SupplyHandler
  /** Everything that changes the files runs in this queue. */
  readonly #queue = new StepsQueue()
  /** The segments before a gap, which a start has kept for a repair. */
  readonly #old: number[]
  #isOldNeeded = true
  #first: number
  #neededFrom: number
  #present: number
  #end: number
  /** The first spare, once it is open. */
  #next: SegmentFile | undefined
  /** The sizes of the spares, as far as they are known. */
  readonly #spareBytes = new Map<number, number>()
  /** See `Storage.plan`. Until then there is no reserve, and at most one spare. */
  #plannedBytes: number | undefined
  #hasReserve = false
  /** What the disk had free when it was last asked; 0 after it has refused a write. */
  #freeBytes = Infinity
  /** What a snapshot that is being written may still need, and until when that is believed. */
  #claim = { bytes: 0, untilMs: -Infinity }
  /** The log has waited for one snapshot, and does not wait for the next one too. */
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

  /** Up to this size, writes are merged: one record must not need more than a small disk has. */
  get batchBytes(): number {
    return Math.max(this.#bytesMin / 2, this.#freeBytes / SEGMENTS_PER_SNAPSHOT)
  }

  /** See `Storage.plan`. */
  plan(logBytes: number): void {
    const isFirst = this.#plannedBytes === undefined
    this.#plannedBytes = logBytes
    if (isFirst) this.#run(() => this.#review())
  }

  /** The log goes on without the segments before its gap. A compaction or a full disk may remove them. */
  giveUpOld(): void {
    this.#isOldNeeded = false
  }

  /** Keeps room for a snapshot, for a moment: one that stops half way must not hold up the log. */
  claim(bytes: number): void {
    const untilMs = this.#scheduler.now() + 2 * RETRY_MS
    this.#claim = { bytes: Math.max(bytes, 2 * this.#bytesMin), untilMs }
  }

  /** A snapshot is complete. Returns what ends its claim, but not that of a later one. */
  finishClaim(): () => void {
    const claim = this.#claim
    this.#logHasPriority = this.#waiting !== undefined
    return () => {
      if (this.#claim === claim) this.release()
      else if (this.#logHasPriority) this.#tryNow()
    }
  }

  /** Ends the claim, and lets a log that waits try again. */
  release(): void {
    this.#claim = { bytes: 0, untilMs: -Infinity }
    if (this.#waiting !== undefined) this.#tryNow()
  }

  /** Prepares the next segment, unless it is there. */
  prepare(): void {
    if (this.#next !== undefined || this.#isPreparing || this.#retry !== undefined) return
    this.#isPreparing = true
    const attempts = this.#attempts
    const end = (): void => {
      this.#isPreparing = false
      if (this.#next !== undefined) this.#deliver()
      // The log has begun to wait meanwhile, or has been given room.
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

  /** The disk has refused a record. Returns whether there is more room now. */
  onRecordRefused(): Steps<boolean> {
    return this.#queued(() => this.#makeRoomForLog(true))
  }

  /** Gives up what the log does not need, and then the reserve. Returns whether that freed any. */
  makeRoom(): Steps<boolean> {
    return this.#queued(() => this.#makeRoom())
  }

  /**
   * Removes the segments before `first`, the lowest one first: those that are left are the last
   * ones, whenever the process ends.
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

  /** Replaces all spares by one of the smallest size. Returns whether there is one. */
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

  /** The size of a new segment: a small log, a small plan and a small disk have small ones. */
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
      // A quota does not show in the free bytes.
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

  /** Measures the disk, and restores the reserve if that leaves the log some room. */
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
    // The replica may begin a snapshot in this call.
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

  /** @returns whether there were any that may go */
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
      // Its space need not be written again.
      yield* call((done) => this.#files.rename(name, segmentName(this.#end), done))
      // The log must not write to it before a power failure leaves it the new name.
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
      // One that was cut short behind its last record would look like a log that has lost some.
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
      // A spare behind a gap would be taken for the log.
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
