/** The records of the directory: what one process tells all others about itself. */
import type { EnvelopeHeaders } from '../../../common/model/envelope.ts'
import type { Limits } from '../../../common/model/limits.ts'
import type { Association } from '../association/association.ts'
import type { Bytes } from '../association/cells.ts'
import type { LostProcess } from '../association/lost-processes.ts'

/** The kinds of records; the index is the number on the wire. */
export const KINDS = ['listener', 'publisher', 'offer', 'presence'] as const
/** The kind of a record. */
export type Kind = (typeof KINDS)[number]

const RECORDS_MAX = 10_000
/** The maximum size of a record's encoded value. */
export const RECORD_BYTES_MAX = 1_024

/** What a record says. */
export interface Content {
  readonly kind: Kind
  /** The name of the topic, the service or the presence. */
  readonly name: string
  /** The pattern of a listener, the concurrency of an offer, or the key of a presence. */
  readonly key: string
  readonly headers?: EnvelopeHeaders | undefined
  readonly value?: Bytes | undefined
}

/** The process that has a record: an association, unless the record came over a bus. */
export type RecordOwner = Pick<Association, 'pid' | 'incarnation'>

/** A record of any node. */
export interface DirectoryRecord extends Content {
  readonly owner: RecordOwner
  /** Unique within the owner's process. */
  readonly ref: number
}

/** Follows the records of one kind. */
export interface RecordIndex {
  /** @param former the record of the same `ref` that it replaces; it has the same name and key */
  added(record: DirectoryRecord, former?: DirectoryRecord): void
  /** @param isWithdrawn whether a peer has removed the record itself, instead of being lost */
  removed(record: DirectoryRecord, isWithdrawn?: boolean): void
  /**
   * The snapshot of a peer was added.
   *
   * @param lostProcess present if that peer was lost until now
   */
  loaded?(owner: Association, lostProcess: LostProcess | undefined): void
  /** A peer has said whether it closes, behind the changes of its records. */
  marked?(owner: Association, isClosing: boolean): void
  /** Calls back once the subscribers have got the present records of an owner. */
  whenShown?(owner: RecordOwner, onShown: () => void): void
}

/** Returns how many records of one kind a node may own. */
export function recordsMaxOf({ maxDirectoryEntries = RECORDS_MAX }: Limits): number {
  return maxDirectoryEntries
}

/** Returns how many records a node expects of a peer, which may have the default limit. */
export function peerRecordsMaxOf(limits: Limits): number {
  return Math.max(RECORDS_MAX, recordsMaxOf(limits))
}

/** Returns whether a kind of record belongs to topics. */
export function isOfTopic(kind: Kind): boolean {
  return kind === 'listener' || kind === 'publisher'
}
