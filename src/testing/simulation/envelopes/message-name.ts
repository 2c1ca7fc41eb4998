/** The name of a message, by which faults and the coverage of a search refer to it. */
import type { Envelope } from '../../../common/model/envelope.ts'

/** Fields that say what kind of message it is, in the order in which they are tried. */
const TAGS = ['type', 'kind', 'request', 'tag', '_tag', 'op', 'cmd', 'action', 'method', 't']
const FATES: Readonly<Record<string, string>> = {
  drop: 'dropped',
  isolate: 'lost',
  duplicate: 'duplicated',
  delay: 'delayed',
  reorder: 'reordered',
}
const TAG_SET = new Set(TAGS)
const KEYS_MAX = 4
const NAME = /^(?!envelopes?$)[\p{L}\p{N}_.:,/@$-]{1,64}$/u
/** In a fault, these words stand for any message. */
export const ANY_MESSAGE = /^envelopes?$/

/** The last text that matched `NAME`: most envelopes have the name of the one before. */
let latestName = 'message'

/** Returns whether a fault can name a message by this text. */
export function isMessageName(text: unknown): text is string {
  if (text === latestName) return true
  if (typeof text !== 'string' || !NAME.test(text)) return false
  latestName = text
  return true
}

/**
 * Returns the name of a message: the message itself if it is a word, its tag (`type`, `kind`, …), the
 * first item of an array, or else its first keys, as in `term,leads`.
 */
export function messageName({ msg, error }: Pick<Envelope, 'msg' | 'error'>): string {
  if (error !== undefined) return 'error'
  if (typeof msg !== 'object' || msg === null || ArrayBuffer.isView(msg)) return nameOr(msg)
  if (Array.isArray(msg)) return nameOr(msg[0])
  const fields = msg as Readonly<Record<string, unknown>>
  if (isMessageName(fields['type'])) return fields['type']
  // Every envelope of a simulation gets a name, and looking up absent tags would cost most.
  let keys = ''
  let count = 0
  let hasTag = false
  for (const key in fields) {
    hasTag ||= TAG_SET.has(key)
    if (count++ < KEYS_MAX) keys = count === 1 ? key : `${keys},${key}`
  }
  if (hasTag) for (const tag of TAGS) if (isMessageName(fields[tag])) return fields[tag]
  return nameOr(keys)
}

function nameOr(text: unknown): string {
  return isMessageName(text) ? text : 'message'
}

/** Says what a fault has done to an envelope: `dropped` for `drop next accept 1>2`. */
export function fateOf(fault: string): string {
  const [action = ''] = fault.split(' ')
  return FATES[action] ?? action
}

/** Returns whether a `fault` event is an envelope that met an isolation, and no new fault. */
export function isLostToIsolation(event: {
  readonly fault: string
  readonly envelope?: unknown
}): boolean {
  return event.envelope !== undefined && event.fault.startsWith('isolate ')
}
