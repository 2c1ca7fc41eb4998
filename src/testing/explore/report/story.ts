/** Turns a failure into the steps that both its marble diagram and its HTML page draw. */
import { truncate } from '../../../common/base/describe-value.ts'
import { escapeText } from '../../../common/base/escape-text.ts'
import { FLOW_CHANNEL } from '../../../common/model/channel.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { SentEvent, TraceEvent, TraceEventOf } from '../../../node/recording/trace-event.ts'
import { fateOf, messageName } from '../../simulation/envelopes/message-name.ts'
import { parseFault } from '../../simulation/faults/fault-syntax.ts'
import { annotate } from '../run/causal-history.ts'
import type { Plan } from '../shared/plan.ts'
import { Abbreviations } from './abbreviations.ts'
import { type TracedEnvelope, envelopesOf, textOf } from './envelopes.ts'
import { firstOffersIn, foldIdleRounds } from './idle-rounds.ts'
import { type Loss, lossesIn } from './losses.ts'
import { jsonOf } from '../../values.ts'
import { describeUnsent } from '../../simulation/run-stats/unsent.ts'

const ERROR_LENGTH_MAX = 160

/** One message that a node sent to one or more receivers in the same millisecond. */
export interface Message {
  readonly envelopes: [TracedEnvelope, ...TracedEnvelope[]]
  /** Formats the content on one line. */
  readonly text: () => string
}

/** One event to draw. */
export type Step = {
  readonly atMs: number
  /** The number of events of the whole trace before the step. */
  readonly position: number
  /** The nodes in whose lanes the step is drawn. */
  readonly pids: readonly Pid[]
  /** Number of equal steps that follow and are omitted. */
  repeats: number
} & (
  | { readonly kind: 'send'; readonly message: Message }
  | { readonly kind: 'receive'; readonly message: Message; readonly envelope: TracedEnvelope }
  /** A fault has hit an envelope. */
  | {
      readonly kind: 'hit'
      readonly message: Message
      readonly envelope: TracedEnvelope
      readonly fault: string
    }
  | {
      readonly kind: 'fault' | 'command' | 'timer' | 'output' | 'call' | 'failed' | 'peers'
      /** The name, if the step is a command. */
      readonly name?: string
      readonly text: () => string
      /** The step's full value, as JSON. */
      readonly json?: unknown
    }
)

/**
 * The steps of a failure in chronological order, with repetitive events such as heartbeats
 * collapsed.
 */
export interface Story {
  readonly steps: readonly Step[]
  readonly hasPolling: boolean
  /** Whether the initial service announcements are omitted. */
  readonly hidesOffers: boolean
}

/**
 * Turns the given events of a trace, and the commands of the plan, into steps.
 *
 * @param endMs the time of the violation
 */
export function storyOf(
  plan: Plan,
  history: readonly TraceEvent[],
  trace: readonly TraceEvent[],
  endMs: number = plan.untilMs,
): Story {
  const run = annotate(trace)
  const losses = lossesIn(run, endMs, plan.delay)
  const events = run.map(({ event }) => event).filter(isDrawnWith(history, losses))
  const envelopes = envelopesOf(events, trace)
  for (const envelope of envelopes.values()) envelope.loss = losses.get(envelope.sent)
  const { idle, repeats } = foldIdleRounds(events, envelopes, plan.commands)
  const offers = new Set(firstOffersIn(envelopes))
  const positions = new Map(trace.map((event, position) => [event, position]))
  const abbreviations = new Abbreviations()
  const messages = new Map<TracedEnvelope, Message>()
  const messageOf = (envelope: TracedEnvelope): Message => {
    const message = messages.get(envelope) ?? {
      envelopes: [envelope],
      text: contentOf(envelope, abbreviations),
    }
    messages.set(envelope, message)
    return message
  }
  const sends = new Map<string, Step & { readonly kind: 'send' }>()
  const steps = plan.commands.map(({ atMs, pid, name, args }): Step => {
    const json = args === undefined ? undefined : jsonOf(args)
    const argsText = json === undefined ? undefined : abbreviations.add(`command ${name}`, json)
    const text = (): string => escapeText(`command ${name}${argsText ? ` ${argsText()}` : ''}`)
    // Place the command after any faults at the same time, which is the order in which a plan runs.
    const next = trace.findIndex(
      (event) => event.atMs > atMs || (event.atMs === atMs && !isFaultOrEffect(event)),
    )
    const position = (next < 0 ? trace.length : next) - 0.5
    return { kind: 'command', atMs, position, pids: [pid], repeats: 0, name, text, json }
  })
  for (const event of events.filter((one) => !idle.has(one) && !offers.has(one))) {
    const { atMs } = event
    const pids = 'pid' in event ? [event.pid] : []
    const stamp = {
      atMs,
      position: positions.get(event) ?? 0,
      pids,
      repeats: repeats.get(event) ?? 0,
    }
    const envelope = envelopes.get(event)
    if (envelope === undefined) {
      const step = plainStepOf(event, abbreviations)
      if (step !== undefined) steps.push({ ...stamp, ...step })
    } else if (event.type === 'sent') {
      const key = `${event.pid} ${Math.floor(atMs)} ${envelope.text}`
      const same = sends.get(key)
      if (same?.message.envelopes.every(({ sent }) => sent.to !== event.to) === true) {
        same.message.envelopes.push(envelope)
        same.repeats = Math.max(same.repeats, stamp.repeats)
        messages.set(envelope, same.message)
        continue
      }
      const step = { ...stamp, kind: 'send', message: messageOf(envelope) } as const
      sends.set(key, step)
      steps.push(step)
    } else {
      const about = { ...stamp, message: messageOf(envelope), envelope }
      steps.push(
        event.type === 'fault'
          ? { ...about, kind: 'hit', fault: event.fault }
          : { ...about, kind: 'receive' },
      )
    }
  }
  const hasPolling = [...idle].some(({ type }) => type === 'call')
  return {
    steps: steps.toSorted((a, b) => a.position - b.position),
    hasPolling,
    hidesOffers: offers.size > 0,
  }
}

/**
 * Returns a filter for the events to draw: the causal history, plus lost copies of its messages and
 * peer changes. Those extras are not added to the history itself, because its size guides
 * shrinking.
 */
function isDrawnWith(
  history: readonly TraceEvent[],
  losses: ReadonlyMap<TraceEvent, Loss>,
): (event: TraceEvent) => boolean {
  const keyOf = (sent: SentEvent): string => `${sent.pid} ${sent.atMs} ${textOf(sent)}`
  const messages = new Set(history.filter((event) => event.type === 'sent').map(keyOf))
  const isLostCopy = (event: TraceEvent): boolean =>
    event.type === 'sent' && losses.get(event)?.isInFlight === false && messages.has(keyOf(event))
  const given = new Set(history)
  return (event) => given.has(event) || event.type === 'peers' || isLostCopy(event)
}

/**
 * Returns whether a step is a fault or a command, which even a shortened diagram must show. An
 * envelope lost to an isolation is neither.
 */
export function isCause(step: Step): boolean {
  return step.kind === 'hit'
    ? fateOf(step.fault) !== 'lost'
    : step.kind === 'fault' || step.kind === 'command'
}

function isFaultOrEffect({ type }: TraceEvent): boolean {
  return ['fault', 'crashed', 'started', 'paused', 'resumed'].includes(type)
}

function contentOf(
  { sent: { error, headers, channel }, name, json }: TracedEnvelope,
  abbreviations: Abbreviations,
): () => string {
  const body = abbreviations.add(`message ${name}`, json)
  const hasHeaders = Object.keys(headers ?? {}).length > 0
  const headersText = hasHeaders ? abbreviations.add('headers', headers) : undefined
  const isNamed = channel !== undefined && channel !== FLOW_CHANNEL
  return () =>
    `${error === undefined ? '' : 'error '}${body()}` +
    `${headersText ? ` with ${headersText()}` : ''}${isNamed ? ` on ${channel}` : ''}`
}

type PlainStep = Pick<Extract<Step, { readonly text: unknown }>, 'kind' | 'text' | 'json'> & {
  readonly pids?: readonly Pid[]
}

/**
 * Converts an event without an envelope. Starts, crashes and pauses get no step: only the faults
 * that cause them are drawn.
 */
function plainStepOf(event: TraceEvent, abbreviations: Abbreviations): PlainStep | undefined {
  switch (event.type) {
    case 'fault':
      return { kind: 'fault', text: () => event.fault, pids: pidsOf(event.fault) }
    case 'timer':
      return { kind: 'timer', text: () => 'a timer fires' }
    case 'peers': {
      const json = event.peers.map(({ pid }) => pid).toSorted((a, b) => a - b)
      return { kind: 'peers', text: () => `peers are now [${json.join(', ')}]`, json }
    }
    case 'output': {
      const json = jsonOf(event.value)
      const text = abbreviations.add(
        `output ${typeof json === 'string' ? '' : messageName({ msg: json })}`,
        json,
      )
      return { kind: 'output', text: () => `output ${text()}`, json }
    }
    case 'failed':
      return { kind: 'failed', text: () => `fails: ${oneLine(event.error)}`, json: event.error }
    case 'dead': {
      const text = describeUnsent(event)
      return { kind: 'failed', text: () => oneLine(text), json: text }
    }
    case 'call':
    case 'callback':
      return callStepOf(event, abbreviations)
    default:
      return undefined
  }
}

function callStepOf(
  event: TraceEventOf<'call' | 'callback'>,
  abbreviations: Abbreviations,
): PlainStep {
  const { name } = event
  const { result, error } = event.type === 'call' ? event : {}
  const json = {
    args: event.args.map(jsonOf),
    ...(result === undefined ? {} : { result: jsonOf(result) }),
    ...(error === undefined ? {} : { error }),
  }
  const args = json.args.map((arg, at) => abbreviations.add(`${name} ${at}`, arg))
  const resultText = result === undefined ? undefined : abbreviations.add(name, json.result)
  const text = (): string => {
    const list = args.map((arg) => arg()).join(', ')
    if (event.type === 'callback') return `${name} calls back with (${list})`
    if (error !== undefined) return `${name}(${list}) throws ${oneLine(error)}`
    return `${name}(${list})${resultText ? ` returns ${resultText()}` : ''}`
  }
  return { kind: 'call', text, json }
}

/** Returns the pids of the nodes that a fault affects; none for a fault of the network. */
function pidsOf(text: string): readonly Pid[] {
  return text
    .split(';')
    .flatMap(parseFault)
    .flatMap((fault) => {
      if (fault.type === 'isolate') return fault.pids
      return 'pid' in fault ? (fault.pid ?? []) : []
    })
}

/** Formats an error or a violation on one line of bounded length. */
export function oneLine(text: string): string {
  return truncate(escapeText(text.replaceAll(/\s+/g, ' ')), ERROR_LENGTH_MAX)
}
