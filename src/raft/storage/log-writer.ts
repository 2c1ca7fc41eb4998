/**
 * Writes records one at a time, so that each record proves that its predecessor is durable.
 *
 *     write 1        → record 1: write, sync ─┬─ written(1)
 *     write 2, 3, 4    wait                   └─ record 2 has 2, 3, 4: write, sync ─── written(4)
 *
 * This is group commit: batches grow with the load, and a lone write is not delayed.
 */
import type { BlockedTime } from '../../common/runtime/blocked-time.ts'
import type { Files, FilesError } from '../../common/ports/files.ts'
import { type EncodedRecord, type LogFormat, encodeRecord } from './format/record.ts'
import { RETRY_MS, isShortage, lacksSpace } from '../../common/files/shortage.ts'
import type { FoundSegments, SegmentFile } from './segments.ts'
import { SegmentSupply, type SupplyHandler } from './segment-supply.ts'
import type { SchedulerLike, Subscription } from 'rxjs'
import type { LogIndex } from './format/log-index.ts'
import type { LogWrite } from '../consensus/log/saved-state.ts'
import { type Steps, call, runSteps } from '../../common/files/steps.ts'
import { countWithin, mergeWrites } from './format/merge-writes.ts'

/**
 * The idle time after which a seal is written: an empty record that proves that the last record is
 * durable.
 */
const SEAL_MS = 50

/** The fields that every record repeats, even one that changes nothing. */
export type LogState = Pick<LogWrite, 'term' | 'votedFor' | 'recovering' | 'last'>

/** An open log, and the position at which writing continues. */
export interface OpenLog {
  readonly files: Files
  readonly scheduler: SchedulerLike
  /**
   * Measures the time for which the event loop is blocked. It is undefined in a simulation, where
   * only the disk takes time.
   */
  readonly blocked?: BlockedTime | undefined
  readonly format: LogFormat
  readonly index: LogIndex
  /** The size of large segments. */
  readonly segmentBytes: number
  readonly segments: FoundSegments
  /** The segment and the offset of the next record. */
  readonly segment: SegmentFile
  readonly offset: number
  /** The number of the next record. */
  readonly number: number
  /** The checksum of the last record. */
  readonly previous: number
  /**
   * Whether no seal is needed. A seal is an empty record that proves that its predecessor was
   * durable.
   */
  readonly isSealed: boolean
  readonly state: LogState
}

/** The callbacks through which the writer reports results and failures. */
export interface LogWriterHandler extends Pick<SupplyHandler, 'measured' | 'discardSnapshot'> {
  /** Reports that the rest of a segment stays unused, because a record did not fit. */
  skipped(bytes: number): void
  written(number: number): void
  fullChanged(isFull: boolean): void
  /** The writer has failed for good, and writes nothing more. */
  failed(error: FilesError): void
}

/** Appends records to a log. */
export class LogWriter {
  readonly supply: SegmentSupply
  readonly #log: OpenLog
  readonly #handler: LogWriterHandler
  #segment: SegmentFile
  #offset: number
  /** The segment of the last record that is durable. */
  #lastSegment: number
  /**
   * While this is set, the next record starts a new segment. It is called once that record is
   * durable, or the writer is blocked or has failed.
   */
  #onMoved: (() => void) | undefined
  #number: number
  #previous: number
  #state: LogState
  #isSealed: boolean
  #waiting: LogWrite[] = []
  #isWriting = false
  #isFull = false
  #hasFailed = false
  #retry: Subscription | undefined
  #sealTimer: Subscription | undefined
  #closed: (() => void) | undefined

  constructor(log: OpenLog, handler: LogWriterHandler) {
    this.#log = log
    this.#handler = handler
    const { segment } = log
    this.supply = new SegmentSupply(log, {
      measured: (report) => handler.measured(report),
      discardSnapshot: () => handler.discardSnapshot(),
      full: () => this.#setFull(true),
      failed: (error) => this.#fail(error),
    })
    this.#segment = segment
    this.#lastSegment = segment.segment
    this.#offset = log.offset
    this.#number = log.number
    this.#previous = log.previous
    this.#state = log.state
    this.#isSealed = log.isSealed
    this.#sealWhenIdle()
  }

  /** The last entry that is durable, and may be read. */
  get last(): LogState['last'] {
    return this.#state.last
  }

  write(write: LogWrite): void {
    if (this.#hasFailed || this.#closed !== undefined) return
    if (write.blocks.length > 0) this.supply.giveUpOld()
    this.#waiting.push(write)
    this.#writeNext()
  }

  get lastSegment(): number {
    return this.#lastSegment
  }

  /**
   * Switches to a segment of the smallest size, if the current one is larger and the disk has room.
   */
  *leaveSegment(): Steps<void> {
    if (this.#segment.bytes <= this.supply.smallestBytes || this.#offset === 0) return
    if (!(yield* this.supply.prepareSmall()) || this.#isFull || this.#hasFailed) return
    yield* call((done) => {
      this.#onMoved = () => done(undefined)
      this.#writeNext()
    })
  }

  /** Finishes the pending writes and closes the log. On a full disk, the writes are abandoned. */
  close(done: () => void): void {
    this.#closed = done
    if (!this.#isWriting || this.#isFull || this.#hasFailed) this.#close()
  }

  #writeNext(): void {
    if (this.#isWriting || this.#hasFailed) return
    if (this.#waiting.length > 0) {
      const count = countWithin(this.#waiting, this.supply.batchBytes)
      const write = mergeWrites(this.#waiting.splice(0, count))
      this.#writeRecord(write, write.number)
    } else if (this.#closed !== undefined) {
      this.#close()
    } else if (this.#onMoved !== undefined) {
      this.#seal()
    } else {
      this.#sealWhenIdle()
    }
  }

  /**
   * Writes and syncs one record.
   * @param number the write to report as durable; undefined for a seal, which is an empty record
   */
  #writeRecord(write: Omit<LogWrite, 'number'>, number: number | undefined): void {
    this.#isWriting = true
    const mustMove = this.#onMoved !== undefined
    const record = encodeRecord(write, this.#number, this.#previous, this.#log.format)
    const onDurable = (): void => {
      if (this.#hasFailed) return
      const { segment } = this.#segment
      const { term, votedFor, recovering, last } = write
      if (write.isRestart) this.#log.index.clear()
      this.#log.index.add({ segment, offset: this.#offset }, write.truncateFrom, write.blocks)
      this.#state = { term, votedFor, recovering, last }
      this.#lastSegment = segment
      this.#offset += record.bytes
      this.#number++
      this.#previous = record.checksum
      this.#isSealed = number === undefined
      this.#isWriting = false
      this.#setFull(false)
      if (mustMove) this.#endMove()
      // Start the next write first, so that the disk is busy while the replica handles this one.
      this.#writeNext()
      if (number !== undefined) this.#handler.written(number)
    }
    // A record always fits at offset 0: if it is larger than the segment, it extends the file.
    const restBytes = this.#segment.bytes - this.#offset
    if (this.#offset === 0 || (record.bytes <= restBytes && !mustMove)) {
      this.#put(record, onDurable)
      return
    }
    if (restBytes > 0 && !mustMove) this.#handler.skipped(restBytes)
    this.supply.take(record.bytes, (next) => {
      this.#segment.file.close(() => undefined)
      this.#segment = next
      this.#offset = 0
      this.#put(record, onDurable)
    })
  }

  #put(record: EncodedRecord, onDurable: () => void): void {
    const { file, bytes } = this.#segment
    // A record that extends its segment is written before the next segment is allocated, so that it
    // gets the free space first.
    const isOversized = record.bytes > bytes
    const onSynced = (syncError?: FilesError): void => {
      if (syncError === undefined) onDurable()
      else this.#fail(syncError)
    }
    const { blocked } = this.#log
    const onWritten = (writeError?: FilesError): void => {
      // Retry a write that ran out of space. That is safe, because only a failed sync means that
      // data was lost.
      if (writeError !== undefined && isShortage(writeError)) {
        const retry = (hasRoom: boolean): void => {
          if (this.#hasFailed) return
          if (hasRoom) return this.#put(record, onDurable)
          this.#retry = this.#log.scheduler.schedule(() => this.#put(record, onDurable), RETRY_MS)
          this.#setFull(true)
        }
        runSteps(this.#makeRoom(record, writeError), retry, (error) => this.#fail(error))
        return
      }
      if (writeError !== undefined) {
        this.#fail(writeError)
        return
      }
      if (isOversized) this.supply.prepare()
      file.sync(blocked?.until(onSynced) ?? onSynced)
    }
    file.write(this.#offset, record.parts, blocked?.until(onWritten) ?? onWritten)
    if (!isOversized && this.#offset + record.bytes > bytes / 2) this.supply.prepare()
  }

  *#makeRoom(record: EncodedRecord, error: FilesError): Steps<boolean> {
    if (!lacksSpace(error)) return false
    const { file, bytes } = this.#segment
    // If the partial record has extended the file, truncate the file again, because a snapshot may
    // need that space.
    if (record.bytes > bytes) yield* call((done) => file.truncate(bytes, done))
    return yield* this.supply.onRecordRefused()
  }

  #endMove(): void {
    const onMoved = this.#onMoved
    this.#onMoved = undefined
    onMoved?.()
  }

  #sealWhenIdle(): void {
    if (this.#isSealed || this.#sealTimer !== undefined) return
    const number = this.#number
    this.#sealTimer = this.#log.scheduler.schedule(() => {
      this.#sealTimer = undefined
      if (this.#isWriting || this.#hasFailed || this.#closed !== undefined) return
      if (this.#number === number) this.#seal()
      else this.#sealWhenIdle()
    }, SEAL_MS)
  }

  #seal(): void {
    const nothing = { isRestart: false, truncateFrom: undefined, previousTerm: 0, blocks: [] }
    this.#writeRecord({ ...this.#state, ...nothing }, undefined)
  }

  #setFull(isFull: boolean): void {
    if (this.#isFull === isFull) return
    this.#isFull = isFull
    if (isFull) this.#endMove()
    this.#handler.fullChanged(isFull)
    if (isFull && this.#closed !== undefined) this.#close()
  }

  #fail(error: FilesError): void {
    if (this.#hasFailed) return
    this.#hasFailed = true
    this.#endMove()
    this.#handler.failed(error)
    if (this.#closed !== undefined) this.#close()
  }

  #close(): void {
    if (!this.#isSealed && !this.#isWriting && !this.#hasFailed && !this.#isFull) {
      this.#seal()
      return
    }
    const done = this.#closed
    if (done === undefined) return
    this.#closed = undefined
    this.#hasFailed = true
    this.#retry?.unsubscribe()
    this.#sealTimer?.unsubscribe()
    this.supply.close(() => this.#segment.file.close(() => done()))
  }
}
