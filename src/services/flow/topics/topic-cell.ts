/**
 * The format of a topic message on the wire, in queues and in histories. No other file builds these
 * arrays or reads them by position.
 *
 * A cell holds an array in one of four layouts:
 *
 *     message           [topic, subject, value, headers?]
 *     drop count        [topic, count]
 *     retained message  [topic, subject, value,     headers,   stamp, previous]
 *     tombstone         ['',    subject, undefined, undefined, stamp, previous, topic]
 *
 * `stamp` is the publisher's HLC timestamp, and `previous` is the stamp of its last entry of that
 * subject. A tombstone begins with an empty name, so a node that retains nothing ignores it. A
 * defined seventh field makes a tombstone, so a retained message cannot gain one.
 *
 * The readers take the decoded array and allocate nothing. A peer may send anything, so a caller
 * must validate what they return as `unknown`.
 *
 * A topic with `via: 'bus'` has a format of its own, in `bus/bus-topics.ts`. It shares only the
 * position of the value, so that `copierOf` serves both.
 */
import { isCount } from '../../../common/base/fields.ts'
import type { EnvelopeHeaders } from '../../../common/model/envelope.ts'
import { type Bytes, type CellCodec, LENGTH_BYTES } from '../association/cells.ts'
import { tryDecode } from '../association/packet.ts'

/** The decoded array of a cell, in any of the four layouts. */
export type TopicFields = readonly unknown[]

/** The place of a retained message or a tombstone among its publisher's entries of one subject. */
export type Stamps = readonly [stamp: number, previous: number]

/** The position of each field in the array. */
const AT = { name: 0, subject: 1, value: 2, headers: 3, stamp: 4, previous: 5, cleared: 6 } as const

/** How the codec's errors refer to the value in the array. */
export const VALUE_PATH = `msg[${AT.value}]`

export function messageFields(
  topic: string,
  subject: string,
  value: unknown,
  headers: EnvelopeHeaders | undefined,
): TopicFields {
  return headers === undefined ? [topic, subject, value] : [topic, subject, value, headers]
}

/** Returns the fields that tell a listening node how many messages its queue has dropped. */
export function dropCountFields(topic: string, count: number): TopicFields {
  return [topic, count]
}

export function retainedFields(
  topic: string,
  subject: string,
  content: { readonly value: unknown; readonly headers: EnvelopeHeaders | undefined },
  stamps: Stamps,
): TopicFields {
  return [topic, subject, content.value, content.headers, ...stamps]
}

export function tombstoneFields(topic: string, subject: string, stamps: Stamps): TopicFields {
  return ['', subject, undefined, undefined, ...stamps, topic]
}

/** Decodes a cell that is known to be valid. */
export function fieldsOf(codec: CellCodec, cell: Bytes): TopicFields {
  return codec.decode(cell) as TopicFields
}

/**
 * Decodes a peer's cell. A malformed cell has no fields.
 *
 * @param isOwned lets a large binary be a view of the cell
 */
export function tryFieldsOf(codec: CellCodec, cell: Bytes, isOwned: boolean): TopicFields {
  const fields = tryDecode(codec, cell, isOwned)
  return Array.isArray(fields) ? fields : []
}

/** Returns the name of the topic, in any layout. */
export function topicIn(fields: TopicFields): string {
  return (fields[AT.cleared] ?? fields[AT.name]) as string
}

/** Returns the topic whose plain listeners get the cell. It is empty for a tombstone. */
export function listenedTopicIn(fields: TopicFields): string {
  return fields[AT.name] as string
}

/** Returns the number of dropped messages, or undefined if the cell is not a drop count. */
export function dropCountIn(fields: TopicFields): number | undefined {
  const count = fields[AT.subject]
  return isCount(count) ? count : undefined
}

export function subjectIn(fields: TopicFields): unknown {
  return fields[AT.subject]
}

export function valueIn(fields: TopicFields): unknown {
  return fields[AT.value]
}

export function headersIn(fields: TopicFields): unknown {
  return fields[AT.headers]
}

/** Returns the stamp, which only a retained message and a tombstone have. */
export function stampIn(fields: TopicFields): unknown {
  return fields[AT.stamp]
}

export function previousStampIn(fields: TopicFields): unknown {
  return fields[AT.previous]
}

export function isTombstoneIn(fields: TopicFields): boolean {
  return fields[AT.cleared] !== undefined
}

/** Returns the fields without their two stamps, or undefined if they have none. */
export function withoutStamps(fields: TopicFields): TopicFields | undefined {
  return fields.length > AT.stamp ? fields.toSpliced(AT.stamp, 2) : undefined
}

/**
 * Returns a test of whether a cell's `listenedTopicIn` is `topic`. The test decodes nothing: it
 * compares the bytes of the name, which follow the array's header of one byte.
 */
export function topicMatcher(codec: CellCodec, topic: string): (cell: Bytes) => boolean {
  const encoded = codec.encode(topic)
  const name = encoded.memory.subarray(encoded.start + LENGTH_BYTES, encoded.end)
  return ({ memory, start }) =>
    name.every((byte, at) => byte === memory[start + LENGTH_BYTES + 1 + at])
}
