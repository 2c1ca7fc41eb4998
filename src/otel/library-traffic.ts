/** Tells the library's own messages from the application's. */
import { type Context, trace } from '@opentelemetry/api'
import type { Fields } from '../common/base/fields.ts'
import { isLibraryChannel } from '../common/model/channel.ts'

/** Returns whether a message is Raft's, a store's or a stream's. Hand-made mailboxes have no channel. */
export function isLibraryTraffic(mailbox: { readonly name?: string }, msg: unknown): boolean {
  const fields = Object(msg) as Fields
  const isRaft = 'raft' in fields && 'identity' in fields && 'message' in fields
  return isLibraryChannel(mailbox.name) || isRaft || isStoreRequest(fields)
}

/**
 * Returns whether a request polls for changes, or goes to a store outside of a recording span.
 * Renewals look like writes, and their timers inherit the span of the call that took the lease.
 */
export function isUpkeep(msg: unknown, context: Context): boolean {
  const fields = Object(msg) as Fields
  if (!isStoreRequest(fields)) return false
  const { type } = Object(fields['value']) as Fields
  return type === 'changes' || trace.getSpan(context)?.isRecording() !== true
}

function isStoreRequest({ request }: Fields): boolean {
  return typeof request === 'string' && request.startsWith('rx-cluster/store ')
}
