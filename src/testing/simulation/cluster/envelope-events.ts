/**
 * Builds the trace events for envelopes. Shared, so that simulation and replay build identical
 * events.
 */
import { channelField } from '../../../common/model/channel.ts'
import { type Envelope, optionalFields } from '../../../common/model/envelope.ts'
import type { Pid } from '../../../common/model/pid.ts'
import type { SentHeader } from '../../../common/ports/probe.ts'
import type { TraceEventOf } from '../../../node/recording/trace-event.ts'

type Origin = Pick<TraceEventOf<'sent'>, 'atMs' | 'pid'>

/** Returns the event of an envelope that a node has sent. */
export function sentEvent(
  { atMs, pid }: Origin,
  to: Pid,
  { msgId, re, headers }: SentHeader,
  { msg, error }: Pick<Envelope, 'msg' | 'error'>,
  channel: string | undefined,
): TraceEventOf<'sent'> {
  const optional = optionalFields({ re, headers, error })
  return { atMs, pid, type: 'sent', to, msgId, ...optional, ...channelField(channel), msg }
}

/** Returns the event of an envelope that a node has received. */
export function receivedEvent(
  { atMs, pid }: Origin,
  envelope: Envelope,
  channel: string | undefined,
): TraceEventOf<'received'> {
  const { pid: from, incarnation, msgId, msg } = envelope
  const event = { atMs, pid, type: 'received', from, incarnation, msgId } as const
  return { ...event, ...optionalFields(envelope), ...channelField(channel), msg }
}
