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

/** A run of consecutive entries that remain in a batch. */
export interface PendingRange {
  /** The sequence number of the first entry. */
  readonly first: number
  readonly count: number
  readonly entries: EntryRange
}

/** A received batch, with a cursor at its next entry. */
export class PendingBatch {
  readonly session: InboundSession
  cursor: EntryCursor
  /** The number of duplicate entries to skip at the start. */
  skip: number
  /** The sequence number of the next entry. */
  nextSequence: number
  remaining: number
  /** The bytes of the flow control window to free once `remaining` is 0. */
  bytes: number
  /** The number of entries that are processed but not yet reported to the receiver. */
  unreported = 0
  /** Whether the batch has been searched for replies to deliver out of order. */
  searched = false
  /**
   * Whether the batch may contain retransmissions of entries that were already delivered out of
   * order.
   */
  readonly mayRepeatTaken: boolean
  /**
   * The runs of entries that follow the current run, after replies were removed from the batch. The
   * current run ends before `#rangeEnd`.
   */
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

  /**
   * Moves the cursor to the next run of entries if the current run has ended, skipping those
   * already delivered out of order.
   */
  passTakenEarly(): void {
    if (this.#ranges.length === 0 || this.nextSequence < this.#rangeEnd) return
    this.#begin(this.#ranges.shift() as PendingRange)
  }

  /**
   * Drops the entries that were delivered out of order, because the application now owns their
   * memory.
   *
   * @param ranges the remaining entries, in order
   * @returns the bytes of the flow control window that this frees
   */
  keepOnly(ranges: PendingRange[]): number {
    // Keep nothing if the batch was discarded meanwhile: a reply handler may have removed the
    // sender.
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

  /** Drops all remaining entries, and resets the batch's share of the window to 0. */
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

  /** Returns and clears the rejections collected since the last call. */
  takeRejections(): readonly Rejection[] {
    const rejections = this.#rejections ?? NO_REJECTIONS
    this.#rejections = undefined
    return rejections
  }
}
