/** Renders a failure as marbles: a lane for the network, and one for each node. */
import type { CausalHistory } from './causal-history.ts'
import type { Pid } from '../../model/pid.ts'
import type { Plan } from './plan.ts'
import { type TimelineMark, renderTimeline } from '../marbles/timeline.ts'
import type {
  ReceivedEvent,
  SentEvent,
  TraceEvent,
  TraceEventOf,
} from '../../recording/trace-event.ts'
import type { Violation } from '../simulation/world.ts'
import { parseFault } from '../simulation/faults/fault-syntax.ts'
import { fateOf } from '../simulation/envelopes/message-name.ts'
import { hasEnvelopeFaults } from './smaller-plans.ts'
import { contentText } from '../../codec/json-envelope.ts'
import { jsonText } from '../../codec/json-message.ts'
import { truncate } from '../../base/describe-value.ts'

const NETWORK = 'network'
/** Only so many moments of a longer failure are drawn. */
const MOMENTS_MAX = 30
const COLUMNS = 100
/** Longer messages are truncated. */
const TEXT_LENGTH_MAX = 80

/**
 * Renders what a violation depends on, in the grammar of network lanes.
 *
 * - A character is a millisecond, `(ab)` happens in one millisecond, and ` 250ms ` stands for 250
 *   milliseconds without an event. Blanks only align the lanes.
 * - A letter is defined below the lanes. That of a message stands in the lanes of its sender and
 *   its receivers; that of a fault in the lane of the network and of the node that it affects.
 * - A message that a fault hits also stands in the lane of the network, and its definition says what
 *   became of it.
 * - `*` is a timer, and `#` the violation.
 */
export function renderFailure(plan: Plan, violation: Violation, history: CausalHistory): string {
  const events = withoutPolling(history.events)
  const all = marksOf(plan, { ...history, events })
  // A service's final state is checked long after the cause, which a shrunk plan has at its beginning.
  const isFinal =
    violation.check === 'assertion' || (history.calls > 0 && violation.atMs >= plan.untilMs)
  const lastMs = isFinal ? momentsOf(all)[MOMENTS_MAX - 1] : undefined
  const marks = all.filter(({ atMs }) => atMs <= (lastMs ?? Infinity))
  const moments = momentsOf(marks)
  const firstMs = moments.at(-MOMENTS_MAX) ?? moments[0] ?? 0
  const omitted = Math.max(0, moments.length - MOMENTS_MAX)
  const lanes = [NETWORK, ...Array.from({ length: plan.peers }, (_, index) => laneName(index + 1))]
  const shown = marks.filter(({ atMs }) => atMs >= firstMs).toSorted((a, b) => a.atMs - b.atMs)
  // After the events that cause it, even if those are in the same millisecond.
  const atMs = Math.max(violation.atMs, (moments.at(-1) ?? -1) + 1)
  const end: TimelineMark = { atMs, lane: NETWORK, meaning: violation.check, sign: '#' }
  const fromMs = omitted === 0 ? 0 : firstMs
  return [
    ...(omitted === 0
      ? []
      : [
          `… ${omitted} ${omitted === 1 ? 'moment' : 'moments'} before ${firstMs} ms ${omitted === 1 ? 'is' : 'are'} not drawn`,
          `from ${firstMs}ms on:`,
        ]),
    ...renderTimeline([...shown, end], { lanes, fromMs, columns: COLUMNS, keepsLetters: true }),
    ...(marks.length < all.length ? [`… the moments after ${lastMs} ms are not drawn`] : []),
    ...(events.length < history.events.length ? ['… calls that only repeat are drawn twice'] : []),
    ...(shown.some(({ sign }) => sign === '*') ? ['* = a timer fires'] : []),
    `# = ${truncated(violation.detail)}`,
  ].join('\n')
}

function momentsOf(marks: readonly TimelineMark[]): readonly number[] {
  return [...new Set(marks.map(({ atMs }) => atMs))].toSorted((a, b) => a - b)
}

/** Leaves out a call, and the timer before it, if it was made twice with that result since the last fault. */
function withoutPolling(events: readonly TraceEvent[]): readonly TraceEvent[] {
  const counts = new Map<string, number>()
  const timers = new Map<Pid, TraceEvent>()
  const idle = new Set<TraceEvent | undefined>()
  for (const event of events) {
    if (event.type === 'timer') timers.set(event.pid, event)
    if (event.type === 'fault') counts.clear()
    if (event.type !== 'call') continue
    const key = `${event.pid} ${callText(event)}`
    const count = (counts.get(key) ?? 0) + 1
    counts.set(key, count)
    if (count > 2) idle.add(event).add(timers.get(event.pid))
    timers.delete(event.pid)
  }
  return events.filter((event) => !idle.has(event))
}

function laneName(pid: Pid): string {
  return `node ${pid}`
}

function marksOf(plan: Plan, { events }: CausalHistory): readonly TimelineMark[] {
  const messages = new MessageIndex(events)
  if (hasEnvelopeFaults(plan)) messages.mergeAnswers()
  const commandMarks = plan.commands.map(({ atMs, pid, name, args }) => {
    const meaning = `command ${name}${args === undefined ? '' : ` ${textOf(args)}`}`
    return { atMs: Math.floor(atMs), lane: laneName(pid), meaning }
  })
  const marks: TimelineMark[] = [...commandMarks]
  for (const event of events) {
    const atMs = Math.floor(event.atMs)
    if (event.type === 'fault' && event.envelope !== undefined) {
      marks.push({ atMs, lane: NETWORK, meaning: messages.hitText(event) })
      continue
    }
    if (event.type === 'fault') {
      const meaning = event.fault
      const lanes = [NETWORK, ...pidsOf(meaning).map(laneName)]
      marks.push(...lanes.map((lane) => ({ atMs, lane, meaning })))
      continue
    }
    if (event.type === 'violated') continue
    const lane = laneName(event.pid)
    if (event.type === 'timer') marks.push({ atMs, lane, meaning: 'a timer fires', sign: '*' })
    else if (event.type === 'sent') {
      // One message to several peers is one mark.
      if (messages.isFirst(event)) marks.push({ atMs, lane, meaning: messages.sentText(event) })
    } else if (event.type === 'received') {
      marks.push({ atMs, lane, meaning: messages.receivedText(event) })
    } else if (event.type === 'call' || event.type === 'callback') {
      marks.push({ atMs, lane, meaning: callText(event) })
    } else if (event.type === 'output') {
      marks.push({ atMs, lane, meaning: `output ${textOf(event.value)}` })
    } else if (event.type === 'failed') {
      marks.push({ atMs, lane, meaning: `fails: ${truncated(event.error)}` })
    }
    // Starts, crashes and pauses are drawn as faults.
  }
  return marks
}

function callText(event: TraceEventOf<'call' | 'callback'>): string {
  const args = event.args.map(textOf).join(', ')
  if (event.type === 'callback') return `${event.name} calls back with (${args})`
  const { name, result, error } = event
  if (error !== undefined) return `${name}(${args}) throws ${truncated(error)}`
  return `${name}(${args})${result === undefined ? '' : ` returns ${textOf(result)}`}`
}

/** Returns the pids of the nodes that a fault affects; none for a fault of the network. */
function pidsOf(text: string): readonly Pid[] {
  return parseFault(text).flatMap((fault) => ('pid' in fault ? (fault.pid ?? []) : []))
}

/** One message, to one or more peers. */
interface Message {
  readonly firstEvent: SentEvent
  readonly to: Pid[]
  /** Its sender, and others that have sent the same to its only receiver. */
  from: Pid[]
  /** The receivers whose envelope a fault has hit, by what became of it. */
  readonly fates: Map<string, Pid[]>
}

/** Finds the message of an event: sender and receiver must render the same text. */
class MessageIndex {
  /** The message of each send, and of each fault on an envelope. */
  readonly #sent = new Map<TraceEvent, Message>()
  /** The key contains the message, because a restarted process uses the same `msgId` again. */
  readonly #byRoute = new Map<string, Message>()

  constructor(events: readonly TraceEvent[]) {
    let current: Message | undefined
    const latest = new Map<string, Message>()
    for (const event of events) {
      if (event.type === 'fault' && event.envelope !== undefined) {
        const { from, to, msgId } = event.envelope
        const message = latest.get(`${from}>${to} ${msgId}`)
        if (message === undefined) continue
        const fate = fateOf(event.fault)
        message.fates.set(fate, [...(message.fates.get(fate) ?? []), to])
        this.#sent.set(event, message)
      }
      if (event.type !== 'sent') continue
      if (current === undefined || !isSameMessage(current.firstEvent, event))
        current = { firstEvent: event, from: [event.pid], to: [], fates: new Map() }
      current.to.push(event.to)
      this.#sent.set(event, current)
      latest.set(`${event.pid}>${event.to} ${event.msgId}`, current)
      this.#byRoute.set(routeKey(event.pid, event.to, event), current)
    }
  }

  /** Gives one letter to the same answer of several nodes: a quorum would fill the legend. */
  mergeAnswers(): void {
    const senders = new Map<string, Pid[]>()
    for (const message of new Set(this.#sent.values())) {
      const { firstEvent, to, fates } = message
      if (to.length > 1 || fates.size > 0) continue
      const key = `${firstEvent.to} ${messageTextOf(firstEvent)}`
      message.from = senders.get(key) ?? []
      senders.set(key, message.from)
      if (!message.from.includes(firstEvent.pid)) message.from.push(firstEvent.pid)
    }
  }

  isFirst(event: SentEvent): boolean {
    return this.#sent.get(event)?.firstEvent === event
  }

  sentText(event: SentEvent): string {
    return describeMessage(this.#sent.get(event) as Message)
  }

  hitText(event: TraceEventOf<'fault'>): string {
    const message = this.#sent.get(event)
    return message === undefined ? event.fault : describeMessage(message)
  }

  receivedText(event: ReceivedEvent): string {
    const message = this.#byRoute.get(routeKey(event.from, event.pid, event))
    return message ? describeMessage(message) : messageText([event.from], [event.pid], event)
  }
}

type MessageEvent = SentEvent | ReceivedEvent

function routeKey(from: Pid, to: Pid, event: MessageEvent): string {
  return `${from}>${to} ${event.msgId} ${messageTextOf(event)}`
}

function describeMessage({ firstEvent, from, to, fates }: Message): string {
  const notes = [...fates].map(([fate, pids]) =>
    to.length > 1 ? `${fate} for ${listOf(pids)}` : fate,
  )
  const text = messageText(from, to, firstEvent)
  return notes.length === 0 ? text : `${text} (${notes.join('; ')})`
}

function messageText(from: readonly Pid[], to: readonly Pid[], event: MessageEvent): string {
  return `${listOf(from)} to ${listOf(to)}: ${messageTextOf(event)}`
}

function listOf(pids: readonly Pid[]): string {
  return pids.toSorted((a, b) => a - b).join(', ')
}

function isSameMessage(a: SentEvent, b: SentEvent): boolean {
  const isOneSend = a.pid === b.pid && Math.floor(a.atMs) === Math.floor(b.atMs)
  return isOneSend && a.msgId === b.msgId && messageTextOf(a) === messageTextOf(b)
}

function messageTextOf(event: MessageEvent): string {
  return textFrom(event.msg, () => contentText(event))
}

function textOf(value: unknown): string {
  return textFrom(value, () => jsonText(value))
}

/** The protocol may have made a value that is no JSON, such as a circular one. */
function textFrom(value: unknown, json: () => string | undefined): string {
  try {
    return truncated(json() ?? String(value))
  } catch {
    return truncated(String(value))
  }
}

function truncated(text: string): string {
  const line = text.replaceAll(/\s+/g, ' ')
  return truncate(line, TEXT_LENGTH_MAX)
}
