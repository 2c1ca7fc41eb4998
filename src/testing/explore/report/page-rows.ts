/** The rows of a failure's page: each step, save and violation, with the words that describe it. */
import type { Pid } from '../../../common/model/pid.ts'
import { isRecord } from '../../../node/config/strict-object.ts'
import { fateOf } from '../../simulation/envelopes/message-name.ts'
import type { Violation } from '../../simulation/world.ts'
import type { TracedEnvelope } from './envelopes.ts'
import { lossNotes, lossText } from './losses.ts'
import { REPORTED, type StateChange } from '../run/node-states.ts'
import type { Message, Step } from './story.ts'
import { isSame } from '../../values.ts'

/** A row of the sequence diagram, and a step of the page. */
export interface Row {
  readonly kind: Step['kind'] | 'save' | 'violation'
  readonly atMs: number
  readonly pids: readonly Pid[]
  /** The text in the diagram: a word in bold, and the rest. */
  readonly label: readonly [name: string, rest: string]
  /** The heading above the value while the row is selected. */
  readonly title: string
  readonly json?: unknown
  /** Of an arrival or a hit: the send that an arrow comes from. */
  readonly source?: Row | undefined
  /** Of a fault: its text. Of a hit: what became of the envelope. */
  readonly fault?: string
  /** The number of state changes that have happened with this row. */
  changes: number
}

/** An envelope that arrives more than this many rows after its send is named again there. */
const PROMPT_ROWS = 8
/** A saved value of this length fits into the narrowest row, with its name. */
const WHOLE_MAX = 32
/** The characters of a text that are shown before its first difference. */
const CONTEXT = 8

/**
 * Merges the steps with the saves of the nodes.
 *
 * @param all the steps before shortening. A save that follows an omitted one has no row
 */
export function rowsOf(
  steps: readonly Step[],
  changes: readonly StateChange[],
  violation: Violation,
  all: readonly Step[] = steps,
): readonly Row[] {
  const drawn = new Set(steps)
  /** The number of steps up to the latest save. Saves come in the order of time, so it only grows. */
  let passed = 0
  const isOmitted = (atMs: number): boolean => {
    while ((all[passed]?.atMs ?? Infinity) <= atMs) passed++
    const latest = all[passed - 1]
    return latest !== undefined && !drawn.has(latest)
  }
  const rows: Row[] = []
  const sends = new Map<Message, number>()
  const values = new Map<string, unknown>()
  let count = 0
  const addChanges = (position: number, untilMs: number): void => {
    for (let change; (change = changes[count]) !== undefined && change.position <= position;) {
      const { atMs, pid, part, value } = change
      if (atMs > untilMs) return
      const before = values.get(`${pid} ${part}`)
      values.set(`${pid} ${part}`, value)
      count++
      const last = rows.at(-1)
      if (part === REPORTED) {
        if (last?.atMs === atMs) last.changes = count
        continue
      }
      if (isOmitted(atMs)) continue
      const title =
        value === undefined ? `Node ${pid} loses ${part}` : `Node ${pid} has saved ${part}`
      const label =
        value === undefined
          ? (['loses', part] as const)
          : (['saved', changeText(before, value)] as const)
      rows.push({ kind: 'save', atMs, pids: [pid], label, title, json: value, changes: count })
    }
  }
  for (const [at, step] of steps.entries()) {
    if (isTimerOf(step, steps[at + 1])) continue
    // A change is noticed just after the send or the output that has waited for it.
    addChanges(
      step.position + (step.kind === 'send' || step.kind === 'output' ? 1 : 0.5),
      step.atMs,
    )
    const { kind, atMs, pids } = step
    const sentAt = 'envelope' in step ? sends.get(step.message) : undefined
    if (step.kind === 'send') sends.set(step.message, rows.length)
    const isLate = rows.length - (sentAt ?? -Infinity) > PROMPT_ROWS
    const words = wordsOf(step, isLate)
    const title = isTimerOf(steps[at - 1], step) ? `On a timer: ${words.title}` : words.title
    rows.push({ kind, atMs, pids, source: rows[sentAt ?? -1], changes: count, ...words, title })
    if (step.kind === 'send') rows.push(...lostCopiesOf(step.message, rows.at(-1) as Row))
  }
  addChanges(Infinity, Infinity)
  const { atMs, check, detail } = violation
  const title = `The check "${check}" fails: ${detail}`
  return [
    ...rows,
    { kind: 'violation', atMs, pids: [], label: [check, detail], title, changes: count },
  ]
}

/** A timer that only sends has no row of its own. */
function isTimerOf(timer: Step | undefined, send: Step | undefined): boolean {
  return (
    timer?.kind === 'timer' &&
    send?.kind === 'send' &&
    timer.atMs === send.atMs &&
    timer.pids[0] === send.pids[0]
  )
}

/** Draws each lost copy of a broadcast as an arrow that ends short of its receiver. */
function lostCopiesOf({ envelopes }: Message, source: Row): readonly Row[] {
  return envelopes.flatMap(({ name, sent, loss }): Row[] => {
    if (envelopes.length === 1 || loss === undefined || loss.isInFlight) return []
    const title = `${name} from ${sent.pid} ${lossText(loss, `${sent.to}`)}`
    return [
      { ...source, kind: 'hit', pids: [sent.to], label: ['', loss.reason ?? ''], title, source },
    ]
  })
}

function wordsOf(
  step: Step,
  isLate: boolean,
): Pick<Row, 'label' | 'title' | 'json' | 'fault'> & { pids?: readonly Pid[] } {
  const node = `Node ${step.pids[0]}`
  const more = step.repeats === 0 ? '' : `×${step.repeats} more: `
  const folded =
    step.repeats === 0 ? '' : `. ${step.repeats} more like it follow, and are not drawn`
  if (!('message' in step)) {
    const { kind, json } = step
    const text = step.text()
    if (kind === 'fault') return { label: [text, ''], title: `Fault: ${text}`, fault: text }
    if (kind === 'timer')
      return { label: ['', 'timer'], title: `A timer of node ${step.pids[0]} fires` }
    if (kind === 'output')
      return {
        label: ['output', more + compact(json)],
        title: `${node} emits an output${folded}`,
        json,
      }
    if (kind !== 'command') return { label: ['', text], title: `${node}: ${text}`, json }
    const name = `command ${step.name}`
    return {
      label: [name, json === undefined ? '' : compact(json)],
      title: `${node} is sent the ${name}`,
      json,
    }
  }
  const { envelopes } = step.message
  const envelope = 'envelope' in step ? step.envelope : envelopes[0]
  const { name, sent } = envelope
  const json = wholeOf(envelope)
  if (step.kind === 'send') {
    const to = envelopes.map((one) => one.sent.to).join(', ')
    const rest = `${more}${fieldsOf(envelope)}`
    const only = envelopes.length === 1 ? envelope.loss : undefined
    const lossNote = only ? lossText(only) : lossNotes(envelopes).join('; ')
    const mayBeLate = only?.isInFlight === false && only.reason === undefined
    const title = `${node} sends ${name} to ${to}${lossNote && `, which ${lossNote}`}${mayBeLate ? ' in time' : ''}${folded}`
    const note = only ? `to ${to}, ${lossNote}` : lossNote
    return { label: [name, note ? `(${note}) ${rest}` : rest], title, json }
  }
  const origin = `${name} from ${sent.pid}`
  if (step.kind === 'receive') {
    const sentText = `sent at ${timeText(sent.atMs)} ms`
    const label = isLate ? ([name, `from ${sent.pid}, ${sentText}`] as const) : (['', ''] as const)
    return { label, title: `${node} receives ${origin}, ${sentText}`, json }
  }
  const fate = fateOf(step.fault)
  const title = `${origin} to ${sent.to} is ${fate} (${step.fault})`
  return { label: ['', fate], title, json, fault: fate, pids: [sent.to] }
}

function wholeOf({ json, sent: { headers, error } }: TracedEnvelope): unknown {
  if (error !== undefined) return { error: json, headers }
  return headers === undefined ? json : { msg: json, headers }
}

/** Leaves out the field that is the name. */
function fieldsOf({ json, name }: TracedEnvelope): string {
  if (json === name) return ''
  if (!isRecord(json)) return compact(json)
  const fields = Object.entries(json).filter(
    ([key, value], at) => value !== name && (at > 0 || `${key} ${value}` !== name),
  )
  return compact(Object.fromEntries(fields)).slice(1, -1)
}

/** Writes the fields that a save has changed. */
function changeText(before: unknown, after: unknown): string {
  if (!isRecord(before) || !isRecord(after))
    return isRecord(after) ? compact(after).slice(1, -1) : changedPart(before, after)
  return Object.keys({ ...before, ...after })
    .filter((key) => !isSame(before[key], after[key]))
    .map((key) => `${key}:${key in after ? changedPart(before[key], after[key]) : '(removed)'}`)
    .join(' ')
}

/** Writes a value. A long one begins where it differs, because the row clips its end. */
function changedPart(before: unknown, after: unknown): string {
  const whole = compact(after)
  if (whole.length <= WHOLE_MAX) return whole
  if (isRecord(before) && isRecord(after)) return `{… ${changeText(before, after)}}`
  let same = 0
  if (typeof before === 'string' && typeof after === 'string') {
    while (same < after.length && before[same] === after[same]) same++
    return same <= CONTEXT ? whole : `…${compact(after.slice(same - CONTEXT)).slice(1)}`
  }
  if (!Array.isArray(before) || !Array.isArray(after)) return whole
  while (same < after.length && same < before.length && isSame(before[same], after[same])) same++
  const items = after
    .slice(same)
    .map((item, at) => changedPart(at ? undefined : before[same], item))
  const removed = before.length > after.length ? [`(${before.length - after.length} fewer)`] : []
  return `[${[...(same > 0 ? [`(${same} same)`] : []), ...removed, ...items].join(', ')}]`
}

/** Writes JSON without the quotes of keys, which would fill the row. */
function compact(json: unknown): string {
  if (Array.isArray(json)) return `[${json.map(compact).join(', ')}]`
  if (!isRecord(json)) return JSON.stringify(json)
  if (json['$undefined'] === true) return 'undefined'
  return `{${Object.entries(json)
    .map(([key, value]) => `${key}:${compact(value)}`)
    .join(' ')}}`
}

/** Writes a time with at most one decimal place. */
export function timeText(atMs: number): string {
  return `${Math.floor(atMs * 10 + 1e-6) / 10}`
}
