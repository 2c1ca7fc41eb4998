/** Envelopes that a protocol could not send, as opposed to those that the network has lost. */
import { isLibraryChannel } from '../../../common/model/channel.ts'
import { MISTAKEN_REASONS } from '../../../common/model/dead-letter.ts'
import type { TraceEventOf } from '../../../node/recording/trace-event.ts'

/** Returns whether a dead letter is due to its content or its address. */
export function isUnsent({ reason, channel }: TraceEventOf<'dead'>): boolean {
  const isMisaddressed = reason === 'self' || reason === 'unknown-pid'
  return (MISTAKEN_REASONS.has(reason) || isMisaddressed) && !isLibraryChannel(channel)
}

/** Says where an envelope should have gone, and why it could not. */
export function describeUnsent({ to, reason, detail }: TraceEventOf<'dead'>): string {
  const what = reason === 'invalid' ? 'an envelope' : `to ${to}`
  return `cannot send ${what}: ${reason}${detail === undefined ? '' : ` (${detail})`}`
}
