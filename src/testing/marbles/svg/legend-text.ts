/** The texts with which the legend explains letters and errors. */
import type { ContentNotation, MarbleNotation, MarbleReference } from '../notation.ts'
import { renderNotation } from '../notation.ts'
import { isRecord } from '../../../node/config/strict-object.ts'

const LINKS = /^\{("\d+":"[a-z]+",?)+\}$/
const LINK_STATE = /^([\d, ]+) (up|down|connecting|unresponsive)$/
const DEAD = /^([A-Za-z]) to (\d+): ([a-z-]+), ([a-z-]+)$/
const OUTCOMES: Readonly<Record<string, string>> = {
  'not-delivered': 'not delivered',
  unknown: 'outcome unknown',
}
const NO_ANSWER = /^(\w+): (\d+: no answer(?:; \d+: no answer)*)$/

/**
 * Returns the legend text for a value.
 * @param lanes the lanes that the letter occurs on
 */
export function legendText(
  letter: string,
  value: MarbleNotation,
  lanes: readonly string[],
): string {
  switch (value.kind) {
    case 'envelope': {
      const sender = `from ${value.pid}${incarnationText(value.incarnation)}`
      const msgId = msgIdText(letter, value.as)
      return `${sender}${msgId}: ${contentText(value)}${replyText(value.re)}`
    }
    case 'outgoing': {
      const receiver = `to ${value.to}${incarnationText(value.incarnation)}`
      const msgId = msgIdText(letter, value.as)
      const ttl = value.ttlMs === undefined ? '' : `, for ${value.ttlMs} ms`
      return `${receiver}${msgId}: ${contentText(value)}${replyText(value.re)}${ttl}`
    }
    case 'json':
      return jsonText(value.json, lanes)
    case 'literal':
      return literalText(renderNotation(value))
  }
}

/** Returns the legend text for an error, which a marble test writes as `CODE: issue; issue`. */
export function errorText(error: string, lane?: string): string {
  const [, code, missing = ''] = NO_ANSWER.exec(error) ?? []
  const pids = missing.split('; ').map((one) => one.split(':')[0])
  const text = code === undefined ? error : `${code}: no answer from ${listed(pids)}`
  return lane === undefined ? text : `${text}, in ${lane}`
}

function incarnationText(incarnation: string | undefined): string {
  if (incarnation === undefined) return ''
  return incarnation === 'any' ? ', any incarnation' : `, incarnation ${incarnation}`
}

/** Describes a message's `msgId`, unless it is the default that the letter implies. */
function msgIdText(letter: string, as: MarbleReference | undefined): string {
  if (as === undefined || as === letter) return ''
  return typeof as === 'number' ? `, msgId ${as}` : `, with the msgId of ${as}`
}

function contentText({ json, isError, headers }: ContentNotation): string {
  const body = isError === true ? errorReplyText(json) : json
  return headers === undefined ? body : `${body}, with headers ${headers}`
}

function errorReplyText(json: string): string {
  const { code, message } = recordOf(json)
  return `error ${String(code)}${message === undefined ? '' : ` (${String(message)})`}`
}

function replyText(re: MarbleReference | undefined): string {
  return re === undefined ? '' : `, in reply to ${re}`
}

function jsonText(json: string, lanes: readonly string[]): string {
  if (json === 'undefined') return json
  const value: unknown = JSON.parse(json)
  if (typeof value === 'string') return /\s\S+\s/.test(value) ? value : json
  if (Array.isArray(value) && lanes.includes('peers')) return peersText(value)
  if (LINKS.test(json)) {
    const states = Object.entries(recordOf(json))
    return states.map(([pid, state]) => `the link to ${pid} is ${String(state)}`).join('; ')
  }
  const { pid, phi, verdict, answers, missing, issues } = recordOf(json)
  if (typeof verdict === 'string') {
    const state = verdict === 'alive' ? 'alive' : 'a suspect'
    return `peer ${String(pid)} is ${state}: φ = ${String(phi)}`
  }
  if (Array.isArray(answers) && Array.isArray(missing)) {
    return `${answersText(answers)}; ${missingText(missing)}`
  }
  if (Array.isArray(issues)) {
    return `a message from ${String(pid)} is rejected (${issues.join('; ')})`
  }
  return json
}

function peersText(pids: readonly unknown[]): string {
  if (pids.length === 0) return 'there are no peers'
  return pids.length === 1 ? `the only peer is ${listed(pids)}` : `the peers are ${listed(pids)}`
}

function answersText(letters: readonly unknown[]): string {
  if (letters.length === 0) return 'there are no answers'
  return letters.length === 1
    ? `the only answer is ${listed(letters)}`
    : `the answers are ${listed(letters)}`
}

function missingText(pids: readonly unknown[]): string {
  if (pids.length === 0) return 'none is missing'
  return `${listed(pids)} ${pids.length === 1 ? 'is' : 'are'} missing`
}

function literalText(text: string): string {
  const states = text.split('; ').map((one) => LINK_STATE.exec(one))
  if (states.every((one) => one !== null)) {
    return states
      .map(([, pids = '', state]) => {
        const peers = listed(pids.split(', '))
        return pids.includes(',')
          ? `the links to ${peers} are ${state}`
          : `the link to ${peers} is ${state}`
      })
      .join('; ')
  }
  const [, letter, receiver, reason, outcome = ''] = DEAD.exec(text) ?? []
  if (letter !== undefined) {
    return `${letter} to ${receiver} is dead: ${reason}, ${OUTCOMES[outcome] ?? outcome}`
  }
  return text.replace(/^a stream of (\d+)$/, 'the stream of peer $1')
}

function recordOf(json: string): Readonly<Record<string, unknown>> {
  const value: unknown = JSON.parse(json)
  return isRecord(value) ? value : {}
}

/** Formats a list as `1, 2 and 3`. */
function listed(items: readonly unknown[]): string {
  const texts = items.map((item) => (typeof item === 'string' ? item : JSON.stringify(item)))
  const last = texts.at(-1) ?? ''
  return texts.length < 2 ? last : `${texts.slice(0, -1).join(', ')} and ${last}`
}
