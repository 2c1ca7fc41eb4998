/**
 * Identifies envelopes that a protocol could not send, as opposed to envelopes lost in the network.
 */
import { isLibraryChannel } from '../../../common/model/channel.ts'
import { MISTAKEN_REASONS } from '../../../common/model/dead-letter.ts'
import type { TraceEventOf } from '../../../node/recording/trace-event.ts'

/** Returns whether an application's dead letter was caused by its own content or address. */
export function isUnsent({ reason, channel }: TraceEventOf<'dead'>): boolean {
  const isMisaddressed = reason === 'self' || reason === 'unknown-pid'
  return (MISTAKEN_REASONS.has(reason) || isMisaddressed) && !isLibraryChannel(channel)
}

/** Describes an envelope that could not be sent, with its destination and the reason. */
export function describeUnsent({ to, reason, detail }: TraceEventOf<'dead'>): string {
  const what = reason === 'invalid' ? 'an envelope' : `to ${to}`
  return `cannot send ${what}: ${reason}${detail === undefined ? '' : ` (${detail})`}`
}
