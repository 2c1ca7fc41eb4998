/**
 * Derives a name from a message. Faults and the reports of `explore` identify messages by that
 * name.
 */
import type { Envelope } from '../../../common/model/envelope.ts'

/** The fields that may hold the kind of a message, in order of preference. */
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
/** In a fault's text, `envelope` and `envelopes` match any message. */
export const ANY_MESSAGE = /^envelopes?$/

/** Caches the last text that matched `NAME`, because consecutive envelopes usually share a name. */
let latestName = 'message'

/** Returns whether `text` is valid as a message name in a fault. */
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
  // Scan the keys once instead of looking up each tag. Every envelope gets a name, and lookups of
  // absent fields would dominate that cost.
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

/** Returns what a fault did to an envelope, such as `dropped` for `drop next accept 1>2`. */
export function fateOf(fault: string): string {
  const [action = ''] = fault.split(' ')
  return FATES[action] ?? action
}

/**
 * Returns whether a `fault` event reports an envelope lost to an active `isolate`, not a new fault.
 */
export function isLostToIsolation(event: {
  readonly fault: string
  readonly envelope?: unknown
}): boolean {
  return event.envelope !== undefined && event.fault.startsWith('isolate ')
}
