/**
 * Builds the rows of a failure's HTML page: each step, save and violation, with its description.
 */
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
  /** The label in the diagram. `name` is printed in bold. */
  readonly label: readonly [name: string, rest: string]
  /** The heading above the value while the row is selected. */
  readonly title: string
  readonly json?: unknown
  /**
   * For an arrival, an envelope fault or a lost copy, the row of the send, where the arrow starts.
   */
  readonly source?: Row | undefined
  /** The text of a fault or, for an envelope fault, its effect, such as `dropped`. */
  readonly fault?: string
  /** The number of node state changes up to and including this row. */
  changes: number
}

/** An arrival more than this many rows after its send is labeled with the message name again. */
const PROMPT_ROWS = 8
/**
 * Maximum length of a saved value that is shown in full. It fits the narrowest row, with its name.
 */
const WHOLE_MAX = 32
/** Number of characters of a string to show before its first difference. */
const CONTEXT = 8

/**
 * Builds the rows by merging the steps with the nodes' saves.
 * @param all the steps before shortening. A save that follows an omitted step gets no row
 */
export function rowsOf(
  steps: readonly Step[],
  changes: readonly StateChange[],
  violation: Violation,
  all: readonly Step[] = steps,
): readonly Row[] {
  const drawn = new Set(steps)
  /**
   * Cursor into `all`: the number of steps up to the latest save. Saves are chronological, so it
   * only advances.
   */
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
    // Look one event ahead for a send or output: the save that it waited for is recorded just after
    // it.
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

/** Returns whether a timer directly triggers a send. Such a timer gets no row of its own. */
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

/** Formats the fields of a message, except the field that holds its name. */
function fieldsOf({ json, name }: TracedEnvelope): string {
  if (json === name) return ''
  if (!isRecord(json)) return compact(json)
  const fields = Object.entries(json).filter(
    ([key, value], at) => value !== name && (at > 0 || `${key} ${value}` !== name),
  )
  return compact(Object.fromEntries(fields)).slice(1, -1)
}

/** Formats the fields that a save has changed. */
function changeText(before: unknown, after: unknown): string {
  if (!isRecord(before) || !isRecord(after))
    return isRecord(after) ? compact(after).slice(1, -1) : changedPart(before, after)
  return Object.keys({ ...before, ...after })
    .filter((key) => !isSame(before[key], after[key]))
    .map((key) => `${key}:${key in after ? changedPart(before[key], after[key]) : '(removed)'}`)
    .join(' ')
}

/**
 * Formats a changed value. Where possible, a long value is shown from its first difference, because
 * the row clips the end.
 */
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

/** Formats JSON without quotes around keys, to save space. */
function compact(json: unknown): string {
  if (Array.isArray(json)) return `[${json.map(compact).join(', ')}]`
  if (!isRecord(json)) return JSON.stringify(json)
  if (json['$undefined'] === true) return 'undefined'
  return `{${Object.entries(json)
    .map(([key, value]) => `${key}:${compact(value)}`)
    .join(' ')}}`
}

/** Formats a time with at most one decimal place. */
export function timeText(atMs: number): string {
  return `${Math.floor(atMs * 10 + 1e-6) / 10}`
}
