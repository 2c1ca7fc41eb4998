/** A received batch in the inbox, with the position of the next entry to deliver. */
import {
  type InboundBatch,
  type InboundSession,
  bufferedBytes,
  mayRepeatTaken,
} from '../protocol/session/inbound-session.ts'
import { EMPTY_LIST } from '../../common/base/list.ts'
import { EntryCursor, type EntryRange } from '../protocol/wire/entry.ts'
import type { Rejection } from '../protocol/wire/frames.ts'

const NO_REJECTIONS: readonly Rejection[] = []

/** Consecutive entries that are left of a batch. */
export interface PendingRange {
  /** The sequence number of the first one. */
  readonly first: number
  readonly count: number
  readonly entries: EntryRange
}

/** A batch, and a cursor on its next entry. */
export class PendingBatch {
  readonly session: InboundSession
  cursor: EntryCursor
  /** Entries at the front that an earlier batch had already brought. */
  skip: number
  /** The sequence number of the next entry. */
  nextSequence: number
  remaining: number
  /** Bytes of the window that are freed when `remaining` is 0. */
  bytes: number
  /** Entries that are settled and not yet reported to the receiver. */
  unreported = 0
  /** Whether it was searched for replies that pass those in front of them. */
  searched = false
  /** Whether entries of it may have been taken early, and were sent again. */
  readonly mayRepeatTaken: boolean
  /** What is left behind entries that were taken early, and the first of these. */
  #ranges: PendingRange[] = EMPTY_LIST
  #rangeEnd = 0
  #rejections: Rejection[] | undefined

  constructor({ session, first, count, skip, bytes, entries }: InboundBatch) {
    this.session = session
    this.cursor = new EntryCursor(entries)
    this.skip = skip
    this.nextSequence = first
    this.remaining = count
    this.bytes = bytes
    this.mayRepeatTaken = mayRepeatTaken(session, first)
  }

  /** Copies the remaining entries, so that the transport may reuse its memory. */
  copyBorrowed(): void {
    if (this.remaining > 0) this.cursor.copyBorrowed()
  }

  /** Moves the cursor past entries that were taken early, where they are next. */
  passTakenEarly(): void {
    if (this.#ranges.length === 0 || this.nextSequence < this.#rangeEnd) return
    this.#begin(this.#ranges.shift() as PendingRange)
  }

  /**
   * Forgets the entries that were taken early: the application owns their memory now.
   *
   * @param ranges the entries that are left, in order
   * @returns how much less the batch holds of the window
   */
  keepOnly(ranges: PendingRange[]): number {
    // The application may have removed the sender when it got a reply.
    const left = this.remaining === 0 ? EMPTY_LIST : ranges
    const { bytes } = this
    this.bytes = left.length === 0 ? 0 : bufferedBytes(left.map(({ entries }) => entries))
    this.remaining = left.reduce((sum, { count }) => sum + count, 0)
    this.skip = 0
    this.#ranges = left
    const next = left.shift()
    if (next !== undefined) this.#begin(next)
    return bytes - this.bytes
  }

  /** Drops all entries that are left, and what they hold of the window. */
  discard(): void {
    this.remaining = 0
    this.bytes = 0
  }

  #begin({ first, count, entries }: PendingRange): void {
    this.cursor = new EntryCursor(entries)
    this.nextSequence = first
    this.#rangeEnd = first + count
  }

  addRejection(rejection: Rejection): void {
    this.#rejections ??= []
    this.#rejections.push(rejection)
  }

  /** Returns the rejections since the last call. */
  takeRejections(): readonly Rejection[] {
    const rejections = this.#rejections ?? NO_REJECTIONS
    this.#rejections = undefined
    return rejections
  }
}
