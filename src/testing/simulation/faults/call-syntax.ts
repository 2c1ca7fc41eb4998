/** The text form of faults on fakes: `fail next call db.insert from 2`. */
import { defined } from '../../../common/base/defined.ts'
import { unicodeEscape } from '../../../common/base/escape-text.ts'
import type { CallFault } from './fault.ts'
import { SELECTOR, parseDelay, renderDelay, renderSelector } from './fault-parts.ts'

const TARGET = String.raw`${SELECTOR} (?<leg>call|answer|callback)s? (?<name>\S+)(?: (?:from|to) (?<pid>\d+))?`
const OF_CALL = new RegExp(
  String.raw`^(?<action>fail|lose|delay) ${TARGET}(?: (?:by )?(?<delay>\S+))?$`,
)
const OF_PROCESS = new RegExp(
  String.raw`^(?<action>crash|pause)(?: for (?<delay>\S+))? before ${TARGET}$`,
)
/**
 * The characters to escape in a call's name. Brackets would look like a role, as in
 * `sender[accept]`. Whitespace or a semicolon would end the method's name.
 */
const RESERVED = /[[\]]|[\s;](?<=\..*)/gs

/** Escapes the reserved characters in a method's name, JSON-style: `cart.add\u0020item`. */
export function renderCallName(name: string): string {
  return name.replace(RESERVED, unicodeEscape)
}

function parseCallName(text: string): string {
  return text.replace(/\\u[\da-f]{4}/g, (escape) => {
    const character = JSON.parse(`"${escape}"`) as string
    return /[[\]\s;]/.test(character) ? character : escape
  })
}

/**
 * Parses a fault on a fake, or returns undefined for other text. Expects single spaces between
 * words.
 */
export function parseCallFault(text: string): CallFault | undefined {
  const groups = (OF_CALL.exec(text) ?? OF_PROCESS.exec(text))?.groups
  if (groups === undefined) return undefined
  const { action, leg, name = '', pid, nth, percent } = groups
  const delay = groups['delay'] === undefined ? undefined : parseDelay(groups['delay'])
  if (groups['delay'] !== undefined && delay === undefined) return undefined
  return defined({
    type: 'call',
    action,
    leg,
    name: parseCallName(name),
    pid: pid && Number(pid),
    nth: nth && Number(nth),
    probability: percent && Number(percent) / 100,
    delay,
  }) as CallFault
}

/** Renders a fault in the syntax that `parseCallFault` reads. */
export function renderCallFault(fault: CallFault): string {
  const { action, leg, name, pid, probability, delay } = fault
  const process = pid === undefined ? '' : ` ${leg === 'call' ? 'from' : 'to'} ${pid}`
  const target = `${renderSelector(fault)} ${leg}${probability === undefined ? '' : 's'} ${renderCallName(`${name}`)}${process}`
  if (action === 'crash' || action === 'pause')
    return `${action}${delay ? ` for ${renderDelay(delay)}` : ''} before ${target}`
  return `${action} ${target}${delay ? ` ${renderDelay(delay)}` : ''}`
}
