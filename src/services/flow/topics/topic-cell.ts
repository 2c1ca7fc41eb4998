/**
 * The format of a topic message on the wire, in queues and in histories. No other file builds these
 * arrays or reads them by position.
 *
 * A cell (one encoded message) holds an array in one of four layouts:
 *
 *     message           [topic, subject, value, headers?]
 *     drop count        [topic, count]
 *     retained message  [topic, subject, value,     headers,   stamp, previous]
 *     tombstone         ['',    subject, undefined, undefined, stamp, previous, topic]
 *
 * `stamp` is the publisher's hybrid logical clock (HLC) timestamp, and `previous` is its previous
 * timestamp for that subject. A tombstone begins with an empty name, so a node that retains nothing
 * ignores it. An array whose seventh field is defined is read as a tombstone, so a retained message
 * cannot use that field.
 *
 * The accessor functions take the decoded array and allocate nothing. A peer may send anything, so
 * a caller must validate what they return as `unknown`.
 *
 * A topic with `via: 'bus'` has a format of its own, in `bus/bus-topics.ts`. It shares only the
 * position of the value, so that `copierOf` serves both.
 */
import { isCount } from '../../../common/base/fields.ts'
import type { EnvelopeHeaders } from '../../../common/model/envelope.ts'
import { type Bytes, type CellCodec, LENGTH_BYTES } from '../association/cells.ts'
import { tryDecode } from '../association/packet.ts'

/** The decoded array of a topic message, in any of the four layouts. */
export type TopicFields = readonly unknown[]

/**
 * The timestamp of a retained message or tombstone, and its publisher's previous timestamp for the
 * same subject.
 */
export type Stamps = readonly [stamp: number, previous: number]

/** The position of each field in the array. */
const AT = { name: 0, subject: 1, value: 2, headers: 3, stamp: 4, previous: 5, cleared: 6 } as const

/** The first byte of a MessagePack array with two items. */
const ARRAY_OF_TWO = 0x92

/** The path by which the codec's error messages refer to the message's value. */
export const VALUE_PATH = `msg[${AT.value}]`

export function messageFields(
  topic: string,
  subject: string,
  value: unknown,
  headers: EnvelopeHeaders | undefined,
): TopicFields {
  return headers === undefined ? [topic, subject, value] : [topic, subject, value, headers]
}

/** Returns the fields of a notice to a listening node that `count` messages for it were dropped. */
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

/** Decodes an encoded message that is known to be valid. */
export function fieldsOf(codec: CellCodec, cell: Bytes): TopicFields {
  return codec.decode(cell) as TopicFields
}

/**
 * Decodes a message from a peer. Returns an empty array if it is malformed.
 * @param isOwned whether a large binary value may be returned as a view of `cell`, without a copy
 */
export function tryFieldsOf(codec: CellCodec, cell: Bytes, isOwned: boolean): TopicFields {
  const fields = tryDecode(codec, cell, isOwned)
  return Array.isArray(fields) ? fields : []
}

/** Returns the name of the topic, in any layout. */
export function topicIn(fields: TopicFields): string {
  return (fields[AT.cleared] ?? fields[AT.name]) as string
}

/**
 * Returns the topic name used to match ordinary listeners. It is empty for a tombstone, which they
 * never receive.
 */
export function listenedTopicIn(fields: TopicFields): string {
  return fields[AT.name] as string
}

/**
 * Returns the number of dropped messages, or undefined if `fields` is not a notice of dropped
 * messages.
 */
export function dropCountIn(fields: TopicFields): number | undefined {
  const count = fields[AT.subject]
  return isCount(count) ? count : undefined
}

/** Returns whether an encoded message of this node is a drop count, without decoding it. */
export function isDropCount({ memory, start }: Bytes): boolean {
  return memory[start + LENGTH_BYTES] === ARRAY_OF_TWO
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

/** Returns the timestamp, which only retained messages and tombstones have. */
export function stampIn(fields: TopicFields): unknown {
  return fields[AT.stamp]
}

export function previousStampIn(fields: TopicFields): unknown {
  return fields[AT.previous]
}

export function isTombstoneIn(fields: TopicFields): boolean {
  return fields[AT.cleared] !== undefined
}

/**
 * Returns the fields without `stamp` and `previous`, or undefined if the layout has no timestamps.
 */
export function withoutStamps(fields: TopicFields): TopicFields | undefined {
  return fields.length > AT.stamp ? fields.toSpliced(AT.stamp, 2) : undefined
}

/**
 * Returns a predicate for whether an encoded message has `topic` as its first field. It avoids
 * decoding by comparing the bytes of the name, which follow the one-byte array header.
 */
export function topicMatcher(codec: CellCodec, topic: string): (cell: Bytes) => boolean {
  const encoded = codec.encode(topic)
  const name = encoded.memory.subarray(encoded.start + LENGTH_BYTES, encoded.end)
  return ({ memory, start }) =>
    name.every((byte, at) => byte === memory[start + LENGTH_BYTES + 1 + at])
}
