/** The text form of faults on envelopes: `drop next accept 1>2`, `delay 30% of envelopes 1..50ms`. */
import { defined } from '../../../common/base/defined.ts'
import { ANY_MESSAGE, isMessageName } from '../envelopes/message-name.ts'
import type { EnvelopeFault } from './fault.ts'
import {
  SELECTOR,
  parseDelay,
  parsePath,
  renderDelay,
  renderPath,
  renderSelector,
} from './fault-parts.ts'

const MESSAGE = String.raw`${SELECTOR} (?<name>\S+)`
const PATH = String.raw`(?: (?<from>\d+|\*)>(?<to>\d+|\*))?`
const OF_ENVELOPE = new RegExp(
  String.raw`^(?<action>drop|duplicate|delay|reorder) ${MESSAGE}${PATH}(?: (?:by )?(?<delay>\S+))?$`,
)
const OF_PROCESS = new RegExp(
  String.raw`^(?<action>crash|power-off|pause) (?<pid>\d+)(?: for (?<delay>\S+))? after ${MESSAGE}${PATH}$`,
)

/**
 * Parses an envelope fault, or returns undefined for other text. Expects single spaces between
 * words.
 */
export function parseEnvelopeFault(text: string): EnvelopeFault | undefined {
  const groups = (OF_ENVELOPE.exec(text) ?? OF_PROCESS.exec(text))?.groups
  if (groups === undefined) return undefined
  const { action, pid, nth, percent, name = '', from = '*', to = '*' } = groups
  const delay = groups['delay'] === undefined ? undefined : parseDelay(groups['delay'])
  if (groups['delay'] !== undefined && delay === undefined) return undefined
  if (!isMessageName(name) && !ANY_MESSAGE.test(name)) return undefined
  return defined({
    type: 'envelope',
    action,
    name: ANY_MESSAGE.test(name) ? undefined : name,
    path: parsePath(from, to),
    nth: nth && Number(nth),
    probability: percent && Number(percent) / 100,
    delay,
    pid: pid && Number(pid),
  }) as EnvelopeFault
}

/** Renders a fault in the syntax that `parseEnvelopeFault` reads. */
export function renderEnvelopeFault(fault: EnvelopeFault): string {
  const { action, name, path = {}, probability, delay, pid } = fault
  const selector = `${renderSelector(fault)} ${name ?? (probability === undefined ? 'envelope' : 'envelopes')}`
  const target = `${selector}${renderPath(path)}`
  if (pid === undefined) return `${action} ${target}${delay ? ` ${renderDelay(delay)}` : ''}`
  return `${action} ${pid}${delay ? ` for ${renderDelay(delay)}` : ''} after ${target}`
}
