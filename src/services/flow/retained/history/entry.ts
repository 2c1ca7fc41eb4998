/** One message of a retained topic, or a tombstone, which clears a subject. */
import { isCount } from '../../../../common/base/fields.ts'
import type { Incarnation } from '../../../../common/model/envelope.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import { type Bytes, copyOf } from '../../association/cells.ts'
import { isHeaders } from '../../association/packet.ts'
import { A_SUBJECT } from '../../topics/subjects.ts'
import {
  type TopicFields,
  headersIn,
  isTombstoneIn,
  previousStampIn,
  stampIn,
  subjectIn,
} from '../../topics/topic-cell.ts'

/** The overhead in bytes that each entry adds to its encoded size, for the `retainBytes` limit. */
const ENTRY_BYTES = 512

/** The process that has published a message. */
export interface Origin {
  readonly pid: Pid
  readonly incarnation: Incarnation
}

/** The fields by which entries are ordered. */
export type Stamped = Pick<Entry, 'pid' | 'incarnation' | 'stamp'>

/**
 * A retained message or a tombstone. It is immutable, so the history and its readers can share the
 * object.
 */
export interface Entry extends Origin {
  readonly subject: string
  /**
   * The timestamp from the publisher's hybrid logical clock, or 0 for a message that is not
   * retained.
   */
  readonly stamp: number
  /** The timestamp of the publisher's previous entry for this subject, or 0 if it knows of none. */
  readonly previous: number
  readonly isTombstone: boolean
  /**
   * Whether this tombstone was fetched from another node's history, rather than received from its
   * publisher.
   */
  readonly isFetched?: boolean
  /** When the message was published, on this node's monotonic clock. */
  readonly bornMs: number
  readonly cell: Bytes
}

/**
 * Creates an entry from an encoded message and its decoded fields. Returns undefined if the fields
 * are malformed.
 */
export function entryOf(
  { pid, incarnation }: Origin,
  fields: TopicFields,
  cell: Bytes,
  bornMs: number,
): Entry | undefined {
  const subject = subjectIn(fields)
  const [stamp = 0, previous = 0] = [stampIn(fields), previousStampIn(fields)]
  if (!A_SUBJECT.accepts(subject) || !isHeaders(headersIn(fields))) return undefined
  if (!isCount(stamp) || !isCount(previous)) return undefined
  const isTombstone = isTombstoneIn(fields)
  if (isTombstone && stamp === 0) return undefined
  return {
    pid,
    incarnation,
    subject: subject as string,
    stamp,
    previous,
    isTombstone,
    bornMs,
    cell: copyOf(cell),
  }
}

/**
 * Compares two entries by timestamp, then by publisher, which gives the same order on all nodes.
 */
export function compareEntries(one: Stamped, other: Stamped): number {
  const difference = one.stamp - other.stamp || one.pid - other.pid
  if (difference !== 0 || one.incarnation === other.incarnation) return difference
  return one.incarnation < other.incarnation ? -1 : 1
}

/** Returns the size of an entry for the `retainBytes` limit. */
export function sizeOf({ cell }: Entry): number {
  return ENTRY_BYTES + cell.end - cell.start
}
