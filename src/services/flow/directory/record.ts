/**
 * Directory records, by which a process announces its listeners, publishers, services and presence.
 */
import type { EnvelopeHeaders } from '../../../common/model/envelope.ts'
import type { Limits } from '../../../common/model/limits.ts'
import type { Association } from '../association/association.ts'
import type { Bytes } from '../association/cells.ts'
import type { LostProcess } from '../association/lost-processes.ts'

/** The kinds of records; the index is the number on the wire. */
export const KINDS = ['listener', 'publisher', 'offer', 'presence'] as const
export type Kind = (typeof KINDS)[number]

const RECORDS_MAX = 10_000
/** The maximum size of a record's encoded value. */
export const RECORD_BYTES_MAX = 1_024

/** The content of a directory record. */
export interface Content {
  readonly kind: Kind
  /** The name of the topic, the service or the presence. */
  readonly name: string
  /** The pattern of a listener, the concurrency of an offer, or the key of a presence. */
  readonly key: string
  readonly headers?: EnvelopeHeaders | undefined
  readonly value?: Bytes | undefined
}

/** Identifies the process that owns a record. */
export type RecordOwner = Pick<Association, 'pid' | 'incarnation'>

/** A record of this node or of a peer. */
export interface DirectoryRecord extends Content {
  readonly owner: Association
  /** The record's id, unique within the owner's process. */
  readonly ref: number
}

/** Receives the changes to the records of one kind. */
export interface RecordIndex {
  /** @param former the record being replaced, which has the same `ref`, name and key */
  added(record: DirectoryRecord, former?: DirectoryRecord): void
  /** @param isWithdrawn true if the peer removed the record itself, as opposed to being lost */
  removed(record: DirectoryRecord, isWithdrawn?: boolean): void
  /**
   * Called after all of a peer's initial records have been added.
   *
   * @param lostProcess set if the peer is returning after being lost
   */
  loaded?(owner: Association, lostProcess: LostProcess | undefined): void
  /**
   * Called when a peer's `mark` message, which follows its record changes, shows whether it is
   * closing.
   */
  marked?(owner: Association, isClosing: boolean): void
  /** Calls `onShown` once the subscribers have received the owner's current records. */
  whenShown?(owner: RecordOwner, onShown: () => void): void
}

/** Returns how many records of one kind a node may own. */
export function recordsMaxOf({ maxDirectoryEntries = RECORDS_MAX }: Limits): number {
  return maxDirectoryEntries
}

/** Returns how many records of one kind to expect from a peer, which may use the default limit. */
export function peerRecordsMaxOf(limits: Limits): number {
  return Math.max(RECORDS_MAX, recordsMaxOf(limits))
}

/** Returns whether a kind of record belongs to topics. */
export function isOfTopic(kind: Kind): boolean {
  return kind === 'listener' || kind === 'publisher'
}
