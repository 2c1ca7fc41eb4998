/** The io-ts codecs for the lines of a recording file. Error messages quote the codecs' names. */
import * as t from 'io-ts'
import { LIMIT_FIELDS, PidCodec, integerCodec, refinement } from '../config/config-codecs.ts'
import type { DeadReason, Outcome } from '../../common/model/dead-letter.ts'
import type { EnvelopeHeaders, Incarnation, MsgId } from '../../common/model/envelope.ts'
import type { LinkState } from '../../common/model/peer.ts'
import { strictObject } from '../config/strict-object.ts'
import { isMsgId } from '../../common/model/envelope.ts'
import { problemOfHeaders } from '../../common/codec/bytes/headers.ts'

/** The value of the `format` field in a recording's first line. */
export const RECORDING_FORMAT = 'rx-cluster recording'
/**
 * The latest version of the file format. Earlier versions are migrated when read. Increase it only
 * if an older reader would misread a file. Write a new field or version only once the previous
 * release accepts it, because a reader rejects what it does not know.
 */
export const RECORDING_VERSION = 3
/**
 * The last format version that stores an error's `data` as plain JSON, without tags such as
 * `$bigint`.
 */
export const PLAIN_DATA_VERSION = 2

const COUNT = integerCodec(0, Number.MAX_SAFE_INTEGER)
const TEXT = refinement<string>('a string', (value) => typeof value === 'string')
const TIME = refinement<number>('a non-negative number of milliseconds', (value) => {
  return typeof value === 'number' && value >= 0 && Number.isFinite(value)
})
const INCARNATION = refinement<Incarnation>('16 hex digits', (value) => {
  return typeof value === 'string' && /^[0-9a-f]{16}$/.test(value)
})
const MSG_ID = refinement<MsgId>('an integer from 0 to 2^53 - 1', isMsgId)
const DATE = refinement<string>('a time such as "2026-01-31T12:00:00.000Z"', (value) => {
  return typeof value === 'string' && !Number.isNaN(new Date(value).getTime())
})
/**
 * The codec for a message in JSON form. The field is required, because even the message `undefined`
 * is written as an object.
 */
const MESSAGE = refinement<unknown>('a message', (value) => value !== undefined)
const HEADERS = refinement<EnvelopeHeaders>('up to 32 strings, 8 KiB in total', (value) => {
  return typeof value === 'object' && problemOfHeaders(value) === undefined
})
const LINK_STATE = refinement<LinkState>('connecting, up, unresponsive, down or idle', (value) => {
  return ['connecting', 'up', 'unresponsive', 'down', 'idle'].includes(value as string)
})

const PEER_OPTIONS = { occasional: t.boolean }
const PEER = strictObject('{ pid, endpoint }', { pid: PidCodec, endpoint: TEXT }, PEER_OPTIONS)

/** The codec for a recording's first line, excluding its `format` and `version` fields. */
export const RecordingHeader = strictObject(
  'the first line of a recording',
  {
    pid: PidCodec,
    incarnation: INCARNATION,
    cluster: TEXT,
    bind: TEXT,
    startedAt: DATE,
    // Every limit is optional, because a recording may predate the release that added it.
    limits: strictObject('the limits of a node', {}, LIMIT_FIELDS),
    dropped: COUNT,
    /** The number of lines that follow, to detect a truncated file. */
    events: COUNT,
    peers: t.readonlyArray(
      strictObject(
        '{ pid, endpoint, link }',
        { pid: PidCodec, endpoint: TEXT, link: LINK_STATE },
        PEER_OPTIONS,
      ),
    ),
  },
  {},
)

const EVENT_FIELDS = { atMs: TIME, type: TEXT }
const ENVELOPE_FIELDS = { headers: HEADERS, channel: TEXT }
const OPTIONAL_FIELDS = { re: MSG_ID, ...ENVELOPE_FIELDS }
const MESSAGE_FIELDS = { ...EVENT_FIELDS, msgId: MSG_ID, msg: MESSAGE }
const ERROR_FIELDS = {
  ...EVENT_FIELDS,
  msgId: MSG_ID,
  re: MSG_ID,
  error: strictObject(
    '{ code, message }',
    { code: TEXT, message: TEXT },
    {
      data: MESSAGE,
      cause: strictObject(
        '{ code, message }',
        { code: t.union([TEXT, t.number]), message: TEXT },
        {},
      ),
      refused: t.literal(true),
    },
  ),
}
const RECEIVED_FIELDS = { from: PidCodec, incarnation: INCARNATION }

/** The codec for each type of event line. Every line after the header is an event. */
export const RECORDED_EVENTS = {
  started: strictObject('an event', { ...EVENT_FIELDS, incarnation: INCARNATION }, {}),
  sent: strictObject('an event', { ...MESSAGE_FIELDS, to: PidCodec }, OPTIONAL_FIELDS),
  received: strictObject('an event', { ...MESSAGE_FIELDS, ...RECEIVED_FIELDS }, OPTIONAL_FIELDS),
  dead: strictObject(
    'an event',
    { ...EVENT_FIELDS, to: PidCodec, reason: deadReasonCodec(), outcome: outcomeCodec() },
    { msgId: MSG_ID, channel: TEXT },
  ),
  link: strictObject(
    'an event',
    { ...EVENT_FIELDS, peer: PidCodec, state: LINK_STATE },
    { reason: TEXT, channel: TEXT },
  ),
  peers: strictObject('an event', { ...EVENT_FIELDS, peers: t.readonlyArray(PEER) }, {}),
  closed: strictObject('an event', EVENT_FIELDS, {}),
} as const

/** The codecs for sent and received error replies, which have `error` instead of `msg`. */
export const RECORDED_ERROR_REPLIES = {
  sent: strictObject('an event', { ...ERROR_FIELDS, to: PidCodec }, ENVELOPE_FIELDS),
  received: strictObject('an event', { ...ERROR_FIELDS, ...RECEIVED_FIELDS }, ENVELOPE_FIELDS),
} as const

/**
 * Accepts any string, so that reasons from other releases can be read. Reasons are only displayed.
 */
function deadReasonCodec(): t.Type<DeadReason, unknown> {
  return refinement('a dead letter reason', (value) => typeof value === 'string')
}

function outcomeCodec(): t.Type<Outcome, unknown> {
  return refinement('not-delivered or unknown', (value) => {
    return value === 'not-delivered' || value === 'unknown'
  })
}
