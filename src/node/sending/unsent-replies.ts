/**
 * Creates error replies to replace replies that cannot be sent, so that the requester need not wait
 * for its timeout.
 */
import type { OutgoingEnvelope } from '../../common/model/envelope.ts'
import { BROADCAST, type Pid } from '../../common/model/pid.ts'
import type { DeadEntry } from '../protocol/session/entries.ts'
import { isErrorReply, readEntryHeader } from '../protocol/wire/entry.ts'
import type { InvalidEnvelope } from './envelope-encoder.ts'

/**
 * Returns an error reply to send instead of an unencodable reply; undefined if `value` is not a
 * reply.
 */
export function replaceInvalidReply(
  value: unknown,
  invalid: InvalidEnvelope,
): OutgoingEnvelope | undefined {
  const { pid, reason, detail, isAddressed = reason !== 'invalid' } = invalid
  if (!isAddressed || pid === undefined || pid === BROADCAST) return undefined
  const { re, toIncarnation, error } = value as Partial<OutgoingEnvelope>
  if (re === undefined || error !== undefined) return undefined
  return replyNotSent({ pid, re, toIncarnation }, `${reason}: ${detail}`)
}

/**
 * Returns an error reply to send instead of a reply that exceeds the requester's limits; undefined
 * for other dead entries.
 */
export function replaceOversizedReply(
  pid: Pid,
  { entry, reason, detail }: DeadEntry,
): OutgoingEnvelope | undefined {
  if (reason !== 'too-large' && reason !== 'too-complex') return undefined
  const { re } = readEntryHeader(entry)
  if (re === undefined || isErrorReply(entry)) return undefined
  return replyNotSent({ pid, re, toIncarnation: entry.toIncarnation }, `${reason}: ${detail}`)
}

function replyNotSent(
  request: Pick<OutgoingEnvelope, 'pid' | 're' | 'toIncarnation'>,
  message: string,
): OutgoingEnvelope {
  return { ...request, msg: undefined, error: { code: 'REPLY_NOT_SENT', message } }
}
