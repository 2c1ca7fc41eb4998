/** The error reply of a handler that failed. */
import type { Envelope, OutgoingEnvelope, ReplyError } from '../../model/envelope.ts'
import { reply } from '../../model/envelope.ts'
import { messageOf, textProperty } from '../../base/thrown-text.ts'
import { ClusterError } from '../../model/cluster-error.ts'
import type { Pid } from '../../model/pid.ts'

/** A longer text is cut: it is for people, and travels with each failure. */
const TEXT_LENGTH_MAX = 1_000

/** Creates the error reply to a request whose handler has thrown `error`. */
export function errorReply(
  request: Pick<Envelope, 'pid' | 'incarnation' | 'msgId'>,
  error: unknown,
): OutgoingEnvelope<undefined> {
  return { ...reply(request, undefined), error: replyErrorOf(error) }
}

/** Returns the code and the text of what was thrown: no stack, and no further property. */
export function replyErrorOf(error: unknown): ReplyError {
  const code = textProperty(error, 'code') ?? 'HANDLER_FAILED'
  return { code: carried(code), message: carried(messageOf(error)) }
}

function carried(text: string): string {
  return text.slice(0, TEXT_LENGTH_MAX).toWellFormed()
}

/** Returns the error of a handler, as its caller gets it. */
export function remoteError(pid: Pid, cause: ReplyError): ClusterError {
  const { code, message } = cause
  const text = `peer ${pid} replied with the error ${code}: ${message}`
  return new ClusterError('REMOTE_ERROR', text, { cause })
}

/** Returns the error for a request that does not match its schema. */
export function invalidRequest(issues: readonly string[]): Error {
  return Object.assign(new Error(issues.join('; ')), { code: 'REQUEST_INVALID' })
}

/** A request that got an error reply because its handler failed. */
export interface FailedReply<T> {
  readonly envelope: Envelope<T>
  readonly error: unknown
}
