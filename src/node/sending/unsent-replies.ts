/** Error replies in place of replies that cannot be sent, so that the requester need not time out. */
import type { OutgoingEnvelope } from '../../common/model/envelope.ts'
import { BROADCAST, type Pid } from '../../common/model/pid.ts'
import type { DeadEntry } from '../protocol/session/entries.ts'
import { isErrorReply, readEntryHeader } from '../protocol/wire/entry.ts'
import type { InvalidEnvelope } from './envelope-encoder.ts'

/** Returns the error reply for a value that cannot be encoded, if that was a reply. */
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

/** Returns the error reply for a dead entry, if that was a reply beyond the requester's limits. */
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
