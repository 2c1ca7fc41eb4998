/** One message of a retained topic, or the clearing of a subject. */
import { isCount } from '../../../../common/base/fields.ts'
import type { Incarnation } from '../../../../common/model/envelope.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import { type Bytes, copyOf } from '../../association/cells.ts'
import { isHeaders } from '../../association/packet.ts'
import { A_SUBJECT } from '../../topics/subjects.ts'

/** The bytes that an entry counts as, in addition to its cell. */
const ENTRY_BYTES = 512

/** The process that has published a message. */
export interface Origin {
  readonly pid: Pid
  readonly incarnation: Incarnation
}

/** What decides the place of an entry among those of its subject. */
export type Stamped = Pick<Entry, 'pid' | 'incarnation' | 'stamp'>

/** An entry never changes, so a history and its listeners share it. */
export interface Entry extends Origin {
  readonly subject: string
  /** The time of the publisher's hybrid logical clock; 0 for a message that is not retained. */
  readonly stamp: number
  /** The stamp of the publisher's former entry of this subject; 0 if it knows none. */
  readonly previous: number
  readonly isClearing: boolean
  /** Of a clearing: whether it has come from another keeper's history. */
  readonly isFetched?: boolean
  /** When the message was published, on this node's monotonic clock. */
  readonly bornMs: number
  readonly cell: Bytes
}

/** Returns the entry of a cell of `publish`; undefined if it is malformed. */
export function entryOf(
  { pid, incarnation }: Origin,
  [, subject, , headers, stamp = 0, previous = 0, cleared]: readonly unknown[],
  cell: Bytes,
  bornMs: number,
): Entry | undefined {
  if (!A_SUBJECT.accepts(subject) || !isHeaders(headers)) return undefined
  if (!isCount(stamp) || !isCount(previous)) return undefined
  const isClearing = cleared !== undefined
  if (isClearing && stamp === 0) return undefined
  return {
    pid,
    incarnation,
    subject: subject as string,
    stamp,
    previous,
    isClearing,
    bornMs,
    cell: copyOf(cell),
  }
}

/** The order of entries, which is the same on all nodes. */
export function compareEntries(one: Stamped, other: Stamped): number {
  const difference = one.stamp - other.stamp || one.pid - other.pid
  if (difference !== 0 || one.incarnation === other.incarnation) return difference
  return one.incarnation < other.incarnation ? -1 : 1
}

/** Returns the memory that an entry is counted as. */
export function sizeOf({ cell }: Entry): number {
  return ENTRY_BYTES + cell.end - cell.start
}
