/**
 * The types for the entries of an outbound session, and for their results: delivered or
 * dead-lettered.
 */
import type { DeadReason, Outcome } from '../../../common/model/dead-letter.ts'
import type { Incarnation } from '../../../common/model/envelope.ts'
import type { EncodedEntry } from '../wire/entry.ts'

/**
 * An entry usually stores its `values` count only from this number on. The sender cannot check
 * smaller messages against `maxMessageValues`, so the receiver rejects them instead.
 */
export const COUNTED_VALUES_MIN = 1_024

/**
 * One encoded envelope in a session, with its header and body as sent. The entries of a broadcast
 * share one buffer.
 */
export interface Entry extends EncodedEntry {
  /** The time at which an entry that is still queued becomes an `expired` dead letter. */
  readonly expiresAtMs: number
  /**
   * Whether the envelope was sent with its own short `ttlMs`, so that its expiry is expected and
   * causes no warning.
   */
  readonly expectsExpiry?: boolean
  /** The `Delivery` that waits for this entry's receipt, if any. Opaque to the protocol. */
  readonly waiter: unknown
  /** The number of keys and values in the message. Usually omitted below `COUNTED_VALUES_MIN`. */
  readonly values?: number
  /** If set, only this incarnation of the receiver may get the entry. */
  readonly toIncarnation?: Incarnation
}

/** An entry that the sender has given up on. `outcome` says whether it may have arrived. */
export interface DeadEntry {
  readonly entry: Entry
  readonly reason: DeadReason
  readonly outcome: Outcome
  readonly detail?: string
}

/** A list of dead entries. It may create them only as it is read, because it can be very long. */
export interface DeadEntries extends Iterable<DeadEntry> {
  readonly length: number
}

/** The entries that one protocol step has finished, as delivered or dead. */
export interface Settlement {
  /** The number of delivered entries. */
  readonly delivered: number
  /** The delivered entries that have a `waiter`. */
  readonly receipts: readonly Entry[]
  /** The delivered entries of at least `SEPARATE_PART_BYTES`: their memory can be reused. */
  readonly large: readonly Entry[]
  readonly dead: DeadEntries
}

/**
 * The entries that were sent, but not acknowledged, before the receiver restarted. The earlier
 * process may have delivered them, so any later failure has the outcome `unknown`.
 */
export class InDoubt extends WeakSet<Entry> {
  /** The receiver's earlier processes that may have delivered these entries. */
  readonly incarnations = new Set<Incarnation>()
}

/**
 * Returns a failed entry's outcome: `unknown` if the receiver may have delivered it before a
 * restart.
 */
export function outcomeOf(inDoubt: InDoubt | undefined, entry: Entry): Outcome {
  return inDoubt?.has(entry) === true ? 'unknown' : 'not-delivered'
}

export function deadEntry(
  entry: Entry,
  reason: DeadReason,
  outcome: Outcome,
  detail?: string,
): DeadEntry {
  return detail === undefined ? { entry, reason, outcome } : { entry, reason, outcome, detail }
}

/** Returns a list that applies `toDead` to each entry as it is read. */
export function deadEntriesOf(
  entries: readonly Entry[],
  toDead: (entry: Entry) => DeadEntry,
): DeadEntries {
  return {
    length: entries.length,
    *[Symbol.iterator]() {
      for (const entry of entries) yield toDead(entry)
    },
  }
}

export function concatDead(first: DeadEntries, second: DeadEntries): DeadEntries {
  return {
    length: first.length + second.length,
    *[Symbol.iterator]() {
      yield* first
      yield* second
    },
  }
}

export const NOTHING_DELIVERED: Settlement = {
  delivered: 0,
  receipts: [],
  large: [],
  dead: [],
}
