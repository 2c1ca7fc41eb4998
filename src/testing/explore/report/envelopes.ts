/** Follows each envelope of a run from its send to its faults and arrivals. */
import { FLOW_CHANNEL, isLibraryChannel } from '../../../common/model/channel.ts'
import type {
  ReceivedEvent,
  SentEvent,
  TraceEvent,
  TraceEventOf,
} from '../../../node/recording/trace-event.ts'
import { messageName } from '../../simulation/envelopes/message-name.ts'
import { flowMessagesOf } from './flow-messages.ts'
import type { Loss } from './losses.ts'
import { jsonOf, keyOf } from '../../values.ts'

/** An envelope, and what became of it. */
export interface TracedEnvelope {
  readonly sent: SentEvent
  readonly name: string
  /** The message or the error, as a JSON value. */
  readonly json: unknown
  /** A comparison key, equal for envelopes with the same channel, content and headers. */
  readonly text: string
  readonly hits: TraceEventOf<'fault'>[]
  readonly arrivals: ReceivedEvent[]
  loss?: Loss | undefined
}

/**
 * Maps each send, arrival and envelope fault to its envelope. The flow channel's control messages,
 * such as handshakes, are omitted.
 * @param trace the whole run, needed for the earlier parts of a packet and the names of calls
 */
export function envelopesOf(
  events: readonly TraceEvent[],
  trace: readonly TraceEvent[],
): ReadonlyMap<TraceEvent, TracedEnvelope> {
  const flow = flowMessagesOf(trace)
  const envelopes = new Map<TraceEvent, TracedEnvelope>()
  const latest = new Map<string, TracedEnvelope>()
  /**
   * Envelopes keyed by route and content, because a restarted process reuses its `msgId` values.
   */
  const byContent = new Map<string, TracedEnvelope>()
  for (const event of events) {
    let envelope: TracedEnvelope | undefined
    if (event.type === 'sent') {
      const route = `${event.pid} ${event.to} ${event.msgId}`
      envelope = envelopeOf(event, flow.get(event))
      if (envelope === undefined) continue
      if (!isLibraryChannel(event.channel)) latest.set(route, envelope)
      byContent.set(`${route} ${textOf(event)}`, envelope)
    } else if (event.type === 'received') {
      const { from, pid, msgId, channel } = event
      envelope = byContent.get(`${from} ${pid} ${msgId} ${textOf(event)}`)
      // Make up the send if it is missing, because it may precede the trace.
      if (channel !== FLOW_CHANNEL)
        envelope ??= envelopeOf({ ...event, type: 'sent', pid: from, to: pid })
      envelope?.arrivals.push(event)
    } else if (event.type === 'fault' && event.envelope !== undefined) {
      const { from, to, msgId } = event.envelope
      envelope = latest.get(`${from} ${to} ${msgId}`)
      envelope?.hits.push(event)
    }
    if (envelope !== undefined) envelopes.set(event, envelope)
  }
  return envelopes
}

function envelopeOf(sent: SentEvent, flow?: readonly object[]): TracedEnvelope | undefined {
  const fates = { sent, hits: [], arrivals: [] }
  if (flow === undefined)
    return {
      ...fates,
      name: messageName(sent),
      json: jsonOf(sent.error ?? sent.msg),
      text: textOf(sent),
    }
  if (flow[0] === undefined) return undefined
  const json = jsonOf(flow.length === 1 ? flow[0] : flow)
  return {
    ...fates,
    name: Object.entries(flow[0])[0]?.join(' ') ?? '',
    json,
    text: keyOf(json),
  }
}

/** Returns a comparison key, equal for events with the same channel, content and headers. */
export function textOf({ channel, msg, error, headers }: SentEvent | ReceivedEvent): string {
  return keyOf(jsonOf([channel, msg, error, headers]))
}
