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

/**
 * The bytes that an entry is counted as against `retainBytes`, in addition to its encoded message.
 */
const ENTRY_BYTES = 512

/** The process that has published a message. */
export interface Origin {
  readonly pid: Pid
  readonly incarnation: Incarnation
}

/** The fields by which entries are ordered. */
export type Stamped = Pick<Entry, 'pid' | 'incarnation' | 'stamp'>

/**
 * A retained message or a tombstone. It never changes, so a history and its feeds share the object.
 */
export interface Entry extends Origin {
  readonly subject: string
  /** The time of the publisher's hybrid logical clock; 0 for a message that is not retained. */
  readonly stamp: number
  /** The stamp of the publisher's former entry of this subject; 0 if it knows none. */
  readonly previous: number
  readonly isTombstone: boolean
  /** Whether a tombstone was fetched from another keeper's history, and did not come live. */
  readonly isFetched?: boolean
  /** When the message was published, on this node's monotonic clock. */
  readonly bornMs: number
  readonly cell: Bytes
}

/**
 * Makes an entry of a published cell and its decoded fields. Returns undefined if they are
 * malformed.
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

/** Compares two entries by stamp, then by publisher, which gives the same order on all nodes. */
export function compareEntries(one: Stamped, other: Stamped): number {
  const difference = one.stamp - other.stamp || one.pid - other.pid
  if (difference !== 0 || one.incarnation === other.incarnation) return difference
  return one.incarnation < other.incarnation ? -1 : 1
}

/** Returns the bytes that an entry is counted as against `retainBytes`. */
export function sizeOf({ cell }: Entry): number {
  return ENTRY_BYTES + cell.end - cell.start
}
