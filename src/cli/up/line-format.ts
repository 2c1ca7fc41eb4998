/** The two formats of `rx-cluster up`: plain lines for users, JSON lines for programs. */
import { IS_WINDOWS } from '../../common/runtime/platform.ts'
import { contentFromJson, contentToJson, headersText } from '../../common/codec/json-envelope.ts'
import { paintLines } from '../colors.ts'
import { jsonText, toJson } from '../../common/codec/json-message.ts'
import { describeDiscovery } from '../../common/ports/discovering-node.ts'
import { BROADCAST } from '../../common/model/pid.ts'
import type { DeadLetter } from '../../common/model/dead-letter.ts'
import { isReplyError } from '../../common/model/envelope.ts'
import type { Envelope, OutgoingEnvelope, ReplyError } from '../../common/model/envelope.ts'
import type { Limits } from '../../common/model/limits.ts'
import type { NodeEvent } from '../../common/model/node-event.ts'
import { escapeText, jsonLine } from '../../common/base/escape-text.ts'
import { truncate } from '../../common/base/describe-value.ts'
import { parseExactJson } from '../parse-json.ts'

/** The room in a plain line for its `@pid`. */
const ADDRESS_BYTES = 64
/** The most bytes that JSON takes for one byte of a text, as in `\u0000`. */
const ESCAPE_BYTES = 6
/** The room for the syntax of one value in JSON, as in `{"$undefined": true}, `. */
const VALUE_BYTES = 32
/** The room in a JSON line for its other fields. Escaped headers take up to 48 KiB. */
const JSON_FIELDS_BYTES = 64 * 1024

/** One parsed line of input. */
export type ParsedLine =
  | { readonly type: 'envelope'; readonly envelope: OutgoingEnvelope }
  | { readonly type: 'empty' }
  | { readonly type: 'invalid'; readonly problem: string }

/** Parses stdin lines, and formats stdout lines. */
export interface LineFormat {
  parse(line: string): ParsedLine
  /** Returns the length above which a line cannot hold a message that fits the limits. */
  lineBytesMax(limits: Limits): number
  /** @param stay whether the node keeps running after the input ends */
  ready(pid: number, endpoint: string, stay: boolean): string
  metrics(url: string): string
  envelope(envelope: Envelope): string
  /** Returns undefined for an event that is not printed. */
  event(event: NodeEvent): string | undefined
  dead(deadLetter: DeadLetter): string
  invalid(problem: string, line?: number): string
  /** Returns the notice for the end of the input, or undefined if none is printed. */
  inputEnded(): string | undefined
  /** Formats what the node waits for before it closes. */
  closing(waiting: readonly WaitingFor[]): string
}

/** The number of envelopes that a peer has not yet acknowledged. */
export interface WaitingFor {
  readonly pid: number
  readonly envelopes: number
}

/** Lines for users: `*` marks an event in the cluster, `!` a problem. */
export const PLAIN: LineFormat = {
  parse: (line) => {
    if (line.trim() === '') return { type: 'empty' }
    if (!line.startsWith('@')) return { type: 'envelope', envelope: { pid: BROADCAST, msg: line } }
    const [, pid, msg] = /^@(\d+)\s+(.*)$/s.exec(line) ?? []
    if (msg === undefined) {
      return { type: 'invalid', problem: 'not sent: to send to one peer, use the form "@2 hello"' }
    }
    return { type: 'envelope', envelope: { pid: Number(pid), msg } }
  },
  lineBytesMax: ({ maxMessageBytes }) => maxMessageBytes + ADDRESS_BYTES,
  ready: (pid, endpoint, stay) =>
    `* node ${pid} is listening at ${endpoint}\n* each line is sent to all peers, but ` +
    `"@2 hello" goes only to node 2; ${exitKeys(stay)} exits`,
  metrics: (url) => `* metrics are served at ${url}`,
  envelope: ({ pid, msg, error, headers }) => {
    const texts = escapeText(headersText(headers))
    if (error === undefined) return `${pid}: ${messageText(msg)}${texts}`
    return `! node ${pid} replied with an error: ${errorText(error)}${texts}`
  },
  event: (event) => {
    switch (event.type) {
      case 'link':
        if (event.state === 'connecting' || event.state === 'idle') return undefined
        return `* link to node ${event.pid} is ${event.state}${reasonText(event.reason)}`
      case 'peer-restarted':
        return `* node ${event.pid} restarted${reasonText(event.detail)}`
      case 'refused-by-peer':
        return `! node ${event.pid} refused this node: ${escapeText(event.detail)}`
      case 'refused-peer':
        return `! this node refused node ${event.pid}: ${escapeText(event.detail)}`
      case 'link-failed':
        return `! cannot connect to node ${event.pid}: ${escapeText(event.error.message)}`
      case 'discovery-failed':
      case 'pid-taken':
        return `! ${escapeText(onOneLine(describeDiscovery(event)))}`
      case 'bad-frame': {
        const sender = event.pid === undefined ? 'an unknown sender' : `node ${event.pid}`
        const detail = escapeText(event.detail)
        return `! rejected data from ${sender}: ${detail}`
      }
      default:
        return undefined
    }
  },
  dead: ({ envelope, reason, outcome, detail }) => {
    const outcomeText = outcome === 'unknown' ? 'may not have been delivered' : 'was not delivered'
    const why = escapeText(detail ?? reason)
    // An invalid envelope's `error` can be any value.
    const { msg, error } = envelope
    const text = isReplyError(error) ? `error ${errorText(error)}` : messageText(msg)
    const shown = reason === 'too-large' ? truncate(text) : text
    return `! a message to node ${envelope.pid} ${outcomeText} (${why}): ${shown}`
  },
  invalid: (problem) => `! ${escapeText(problem)}`,
  inputEnded: () => '* the input has ended, so this node is closing; use --stay to keep it running',
  closing: (waiting) => {
    const counts = waiting.map(
      ({ pid, envelopes }) =>
        `${envelopes} ${envelopes === 1 ? 'envelope' : 'envelopes'} to node ${pid}`,
    )
    return `* closing: waiting to deliver ${counts.join(', ')}; ^C exits immediately`
  },
}

/** The lines for users, in color on a terminal. */
export const COLORED: LineFormat = {
  ...PLAIN,
  ready: (pid, endpoint, stay) => paintLines(PLAIN.ready(pid, endpoint, stay)),
  metrics: (url) => paintLines(PLAIN.metrics(url)),
  envelope: (envelope) => paintLines(PLAIN.envelope(envelope)),
  event: (event) => {
    const line = PLAIN.event(event)
    return line === undefined ? undefined : paintLines(line)
  },
  dead: (deadLetter) => paintLines(PLAIN.dead(deadLetter)),
  invalid: (problem) => paintLines(PLAIN.invalid(problem)),
  inputEnded: () => paintLines(PLAIN.inputEnded() ?? ''),
  closing: (waiting) => paintLines(PLAIN.closing(waiting)),
}

const INVALID_LINE: ParsedLine = {
  type: 'invalid',
  problem:
    'expected {"pid": 2, "msg": …}; pid -1 means all peers, and an error reply has "error" ' +
    'instead of "msg"',
}

/** One JSON object per line, for programs. */
export const JSON_LINES: LineFormat = {
  parse: (line) => {
    if (line.trim() === '') return { type: 'empty' }
    let value: unknown
    try {
      value = parseExactJson(line)
    } catch (error) {
      const kind = error instanceof SyntaxError ? 'not JSON' : 'not sent'
      return { type: 'invalid', problem: `${kind}: ${(error as Error).message}` }
    }
    if (typeof value !== 'object' || value === null || !('pid' in value)) return INVALID_LINE
    if (!('msg' in value) && !('error' in value)) return INVALID_LINE
    // The node validates the other fields: an invalid envelope becomes a dead letter.
    return { type: 'envelope', envelope: contentFromJson(value) as unknown as OutgoingEnvelope }
  },
  lineBytesMax: ({ maxMessageBytes, maxMessageValues }) =>
    ESCAPE_BYTES * maxMessageBytes + VALUE_BYTES * maxMessageValues + JSON_FIELDS_BYTES,
  ready: (pid, endpoint) => jsonLine({ type: 'ready', pid, endpoint }),
  metrics: (url) => jsonLine({ type: 'metrics', url }),
  envelope: (envelope) => jsonLine({ type: 'envelope', ...contentToJson(envelope) }),
  event: (event) => {
    switch (event.type) {
      case 'bound':
      case 'inbox-unobserved':
      case 'closed':
        return undefined
      case 'bind-failed':
      case 'discovery-failed':
      case 'peers-refused':
      case 'link-failed':
        return jsonLine({ ...event, error: { ...event.error, message: event.error.message } })
      default:
        return jsonLine(event)
    }
  },
  dead: ({ envelope, ...details }) => {
    // Leave out the content of a message that is too large, because it can take many megabytes.
    const { msg: _msg, error: _error, ...addressing } = envelope
    const shown = details.reason === 'too-large' ? addressing : envelope
    return jsonLine({ type: 'dead-letter', ...details, envelope: toJson(shown) })
  },
  invalid: (problem, line) => jsonLine({ type: 'error', problem, line }),
  inputEnded: () => undefined,
  closing: (waiting) => jsonLine({ type: 'closing', waiting }),
}

function reasonText(reason: string | undefined): string {
  return reason === undefined ? '' : `: ${escapeText(reason)}`
}

function errorText({ code, message, data }: ReplyError): string {
  return escapeText(`${code}: ${message}${data === undefined ? '' : ` ${jsonText(data)}`}`)
}

/** Joins the lines of an error that lists several problems. */
function onOneLine(text: string): string {
  return text.replace(/:\n\s+/, ': ').replace(/\n\s+/g, '; ')
}

/** Formats a message on one line. */
function messageText(msg: unknown): string {
  return escapeText(typeof msg === 'string' ? msg : jsonText(msg))
}

function exitKeys(stay: boolean): string {
  if (IS_WINDOWS) return '^C'
  return stay ? '^C or SIGTERM' : '^D'
}
