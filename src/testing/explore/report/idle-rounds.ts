/** Finds a run's repetitive events: heartbeats, their answers and timers, and polling. */
import type { Pid } from '../../../common/model/pid.ts'
import type { TraceEvent } from '../../../node/recording/trace-event.ts'
import { fateOf, isLostToIsolation } from '../../simulation/envelopes/message-name.ts'
import { kindOf } from '../targeting/novel-messages.ts'
import type { PlanCommand } from '../shared/plan.ts'
import type { TracedEnvelope } from './envelopes.ts'
import { jsonOf, keyOf } from '../../values.ts'
import { FLOW_CHANNEL } from '../../../common/model/channel.ts'

/**
 * Minimum length of a series to collapse. Shorter ones are drawn, because the bug may be that
 * something happens three times. Losses to an isolation collapse from two on.
 */
const SERIES_MIN = 4
/**
 * Maximum time from an event to an action that is considered its reaction. It allows for one disk
 * write.
 */
const REACTION_MS = 5
/**
 * Length of the startup phase, in which nodes announce their services. It is ample with a 1 ms
 * delay and no faults.
 */
const START_MS = 50

/** The events that a diagram leaves out. */
export interface Folding {
  readonly idle: ReadonlySet<TraceEvent>
  /** Maps the first event of a series to the number of omitted repeats. */
  readonly repeats: ReadonlyMap<TraceEvent, number>
}

/** A send or an output that may be part of a repeating series. */
interface Item {
  readonly event: TraceEvent & { readonly pid: Pid }
  readonly json: unknown
  /** What became of the envelope. */
  readonly fate: string
  /** Whether a timer caused the send, directly or through other messages. */
  readonly isTimed: boolean
  readonly envelope: TracedEnvelope | undefined
}

/**
 * Collapses each long series of equal messages on a path, or of equal outputs, normally to its
 * first and last. Keeps a message if a targeted fault hit it, or if its receiver reacted with
 * something new.
 */
export function foldIdleRounds(
  events: readonly TraceEvent[],
  envelopes: ReadonlyMap<TraceEvent, TracedEnvelope>,
  commands: readonly PlanCommand[],
): Folding {
  const series = streamsOf(events, envelopes, commands)
    .flatMap(seriesOf)
    .filter(
      (items) =>
        new Set(items.map(({ event }) => Math.floor(event.atMs))).size >=
        (isLost(items[0]) ? 2 : SERIES_MIN),
    )
  const repeating = new Set<TraceEvent>(series.flat().map(({ event }) => event))
  const momentOf = ({ pid, atMs }: { pid: Pid; atMs: number }): string =>
    `${pid} ${Math.floor(atMs)}`
  const eventful = new Set([
    ...commands.map(momentOf),
    ...events.flatMap((event) =>
      isAction(event, envelopes) && !repeating.has(event) ? momentOf(event) : [],
    ),
  ])
  const idle = new Set(pollingIn(events, commands))
  const repeats = new Map<TraceEvent, number>()
  const unsent = new Map<string, TraceEvent>()
  for (const event of events) {
    if (event.type !== 'dead') continue
    const key = `${event.pid} ${event.to} ${event.reason}`
    const first = unsent.get(key)
    if (first === undefined) unsent.set(key, event)
    else repeats.set(first, (repeats.get(first) ?? 0) + 1)
    if (first !== undefined) idle.add(event)
  }
  for (const [first, ...later] of series) {
    for (const { event, envelope: { hits = [], arrivals = [] } = {} } of isLost(first)
      ? later
      : later.slice(0, -1)) {
      if ((event.type === 'sent' ? arrivals : [event]).some((one) => eventful.has(momentOf(one))))
        continue
      for (const one of [event, ...hits, ...arrivals]) idle.add(one)
      const head = (first as Item).event
      repeats.set(head, (repeats.get(head) ?? 0) + 1)
    }
  }
  for (const timer of idleTimersIn(events, envelopes, idle)) idle.add(timer)
  return { idle, repeats }
}

/** Returns whether an isolation dropped the envelope. Only the first such loss is drawn. */
function isLost(item: Item | undefined): boolean {
  return item?.envelope?.hits.some(isLostToIsolation) === true
}

function isAction(
  event: TraceEvent,
  envelopes: ReadonlyMap<TraceEvent, TracedEnvelope>,
): event is Item['event'] {
  return event.type === 'sent'
    ? envelopes.has(event)
    : ['output', 'failed', 'call'].includes(event.type)
}

/**
 * Groups the sends by path and kind, and the outputs by node and kind. A restart begins new groups.
 */
function streamsOf(
  events: readonly TraceEvent[],
  envelopes: ReadonlyMap<TraceEvent, TracedEnvelope>,
  commands: readonly PlanCommand[],
): readonly (readonly Item[])[] {
  const streams = new Map<string, Item[]>()
  const incarnations = new Map<Pid, number>()
  const timedSinceMs = new Map<Pid, number | undefined>()
  const timed = new Set<TraceEvent | undefined>()
  const probabilistic = new Set<string>()
  for (const [position, event] of events.entries()) {
    const envelope = envelopes.get(event)
    if (event.type === 'fault' && event.fault.includes('% of '))
      probabilistic.add(fateOf(event.fault))
    if (!('pid' in event)) continue
    const { type, pid, atMs } = event
    if (type === 'started') incarnations.set(pid, position)
    if (type === 'timer' || type === 'received')
      timedSinceMs.set(pid, type === 'timer' || timed.has(envelope?.sent) ? atMs : undefined)
    if (type !== 'output' && (type !== 'sent' || envelope === undefined)) continue
    const sinceMs = timedSinceMs.get(pid) ?? -Infinity
    const isTimed =
      atMs - sinceMs <= REACTION_MS &&
      !commands.some((one) => one.pid === pid && one.atMs >= sinceMs && one.atMs <= atMs)
    if (isTimed) timed.add(event)
    const { hits = [], arrivals = [] } = envelope ?? {}
    const isTargeted = hits.some(
      (hit) => !isLostToIsolation(hit) && !probabilistic.has(fateOf(hit.fault)),
    )
    const fate = isTargeted
      ? `${position}`
      : `${hits.map(({ fault }) => fateOf(fault))} ${arrivals.length}`
    const json = event.type === 'output' ? jsonOf(event.value) : envelope?.json
    const to = event.type === 'sent' ? [event.to, incarnations.get(event.to), event.channel] : []
    const key = [pid, incarnations.get(pid), ...to, envelope?.name, kindOf(json).kind].join(' ')
    const stream = streams.get(key) ?? []
    streams.set(key, stream)
    stream.push({ event, json, fate, isTimed: isTimed && type === 'sent', envelope })
  }
  return [...streams.values()]
}

/**
 * Splits a group of items into series of equal items, ignoring counters and timestamps in
 * timer-driven sends.
 */
function seriesOf(stream: readonly Item[]): readonly (readonly Item[])[] {
  const timed = stream
    .filter(({ isTimed }) => isTimed)
    .map(({ json }) => Object(json) as Record<string, unknown>)
  const isCounter = (key: string): boolean =>
    timed.every(
      (json, at) =>
        typeof json[key] === 'number' && !(Number(json[key]) <= Number(timed[at - 1]?.[key])),
    )
  const counters =
    timed.length < 2 * SERIES_MIN ? [] : Object.keys(timed[0] ?? {}).filter(isCounter)
  const series: Item[][] = []
  let last: string | undefined
  for (const item of stream) {
    const { json, fate, isTimed, envelope } = item
    const masked =
      isTimed && counters.length > 0
        ? { ...(json as object), ...Object.fromEntries(counters.map((key) => [key, 0])) }
        : json
    const text = keyOf([masked, fate, envelope?.sent.headers])
    if (text === last) series.at(-1)?.push(item)
    else series.push([item])
    last = text
  }
  return series
}

/**
 * Returns the repetitive calls of fakes, which a diagram omits. Each fault resets the detection.
 * - Identical calls with the same result, from the third on.
 * - The middle of a series of similar polls. A poll is the calls that follow a timer. Polls are
 *   compared by method names and results, not by arguments.
 */
function pollingIn(
  events: readonly TraceEvent[],
  commands: readonly PlanCommand[],
): readonly TraceEvent[] {
  const series = new Map<string, TraceEvent[]>()
  /** The current poll of each node. `calls` is an id for its sequence of calls so far. */
  const polls = new Map<Pid, { readonly atMs: number; readonly calls: number }>()
  const numbers = new Map<string, number>()
  const found: TraceEvent[] = []
  const extend = (key: string, event: TraceEvent): readonly TraceEvent[] => {
    const calls = series.get(key) ?? []
    series.set(key, calls)
    calls.push(event)
    return calls
  }
  for (const event of events) {
    if (event.type === 'fault') series.clear()
    if (!('pid' in event)) continue
    const { pid, atMs } = event
    const poll = polls.get(pid)
    if (event.type === 'timer') polls.set(pid, { atMs, calls: 0 })
    // End the poll, because further calls may be handling the work that has arrived.
    if (poll?.calls && (event.type === 'received' || event.type === 'callback')) polls.delete(pid)
    if (event.type !== 'call') continue
    const { name, args, result, error } = event
    const outcome = keyOf(jsonOf([name, result, error]))
    const isRepeated = extend(`${pid} ${outcome} ${keyOf(jsonOf(args))}`, event).length > 2
    if (isRepeated) found.push(event)
    if (poll === undefined) continue
    if (commands.some((one) => one.pid === pid && one.atMs >= poll.atMs && one.atMs <= atMs))
      continue
    const calls = `${poll.calls} ${outcome}`
    if (!numbers.has(calls)) numbers.set(calls, numbers.size + 1)
    polls.set(pid, { ...poll, calls: numbers.get(calls) as number })
    if (isRepeated) continue
    const alike = extend(`poll ${pid} ${poll.calls} ${outcome.replaceAll(/\d+/g, '0')}`, event)
    if (alike.length > SERIES_MIN) found.push(alike.at(-2) as TraceEvent)
  }
  return found
}

/**
 * Returns the events of the initial service announcements, for a diagram to omit. Empty unless
 * there are many and all arrive by `START_MS`.
 */
export function firstOffersIn(
  envelopes: ReadonlyMap<TraceEvent, TracedEnvelope>,
): readonly TraceEvent[] {
  const firsts = new Map<string, TracedEnvelope>()
  for (const envelope of envelopes.values()) {
    const { sent, json, text } = envelope
    const isOffer =
      sent.channel === FLOW_CHANNEL &&
      [json].flat().every((one) => 'offer' in Object(one) && !Object(one).withdrawn)
    const key = `${sent.pid} ${sent.to} ${text}`
    if (isOffer && sent.atMs <= START_MS && !firsts.has(key)) firsts.set(key, envelope)
  }
  const offers = [...firsts.values()]
  if (
    offers.length < SERIES_MIN ||
    !offers.every(({ arrivals: [first] }) => Number(first?.atMs) <= START_MS)
  )
    return []
  return offers.flatMap(({ sent, arrivals }) => [sent, ...arrivals])
}

/**
 * Returns the timers to omit: those that caused only omitted events, and the middle of a series
 * without effect.
 */
function idleTimersIn(
  events: readonly TraceEvent[],
  envelopes: ReadonlyMap<TraceEvent, TracedEnvelope>,
  idle: ReadonlySet<TraceEvent>,
): readonly TraceEvent[] {
  const found: TraceEvent[] = []
  /** The timers of each node since its last action that is drawn, such as a send or an output. */
  const silent = new Map<Pid, TraceEvent[]>()
  const lastTimers = new Map<Pid, TraceEvent>()
  const busy = new Set<TraceEvent>()
  const endSilence = (timers: readonly TraceEvent[]): void => {
    if (timers.length >= SERIES_MIN) for (const timer of timers.slice(1, -1)) found.push(timer)
  }
  for (const event of events) {
    if (event.type === 'timer') {
      const timers = silent.get(event.pid) ?? []
      silent.set(event.pid, timers)
      timers.push(event)
      lastTimers.set(event.pid, event)
    } else if (isAction(event, envelopes)) {
      const timer = lastTimers.get(event.pid)
      const isReaction =
        timer !== undefined && (event.type === 'call' || event.atMs - timer.atMs <= REACTION_MS)
      if (isReaction && idle.has(event)) found.push(timer)
      else if (isReaction) busy.add(timer)
      if (event.type === 'call') lastTimers.delete(event.pid)
      if (!idle.has(event)) endSilence(silent.get(event.pid)?.splice(0) ?? [])
    }
  }
  for (const timers of silent.values()) endSilence(timers)
  return found.filter((timer) => !busy.has(timer))
}
