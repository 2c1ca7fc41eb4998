/** Converts a handler's error for sending to the caller, and back. */
import { messageOf, textProperty } from '../../../../common/base/thrown-text.ts'
import { ClusterError, isClusterError } from '../../../../common/model/cluster-error.ts'
import { type ReplyError, isReplyError } from '../../../../common/model/envelope.ts'
import { DEFAULT_LIMITS } from '../../../../common/model/limits.ts'
import type { Pid } from '../../../../common/model/pid.ts'
import { isRefusal } from '../../../../common/handlers/reply-error.ts'
import type { MessageLimits } from '../../../../common/ports/flow-port.ts'
import { CellCodec, type Unsendable } from '../../association/cells.ts'
import { isLibraryCall } from '../../call-meters.ts'
import { type ServiceId, quoteService } from './service-id.ts'

/**
 * Error texts are truncated to this length, because they are only for people and are sent with each
 * failure.
 */
const TEXT_LENGTH_MAX = 1_000
const DATA_LIMITS: MessageLimits = { maxMessageBytes: 32 * 1024, maxMessageValues: 4_096 }

let codec: CellCodec | undefined

/**
 * Returns the parts of a thrown value that are sent to the caller: code, message and `data`, but no
 * stack.
 */
export function replyErrorOf(error: unknown, limits: MessageLimits = DATA_LIMITS): ReplyError {
  const code = carried(textProperty(error, 'code') ?? 'HANDLER_FAILED')
  const message = carried(messageOf(error))
  if (isRefusal(error)) return { code, message, refused: true }
  const passed = isClusterError(error, 'REMOTE_ERROR') && isReplyError(error.cause) && error.cause
  const cause = passed ? originOf(passed) : numberedOf(error, message)
  const fields = { code, message, ...(cause && { cause }) }
  const data = propertyOf(error, 'data') ?? propertyOf(passed, 'data')
  if (data === undefined) return fields
  const cell = (codec ??= new CellCodec(DEFAULT_LIMITS)).tryEncode(data, {
    maxMessageBytes: Math.min(limits.maxMessageBytes, DATA_LIMITS.maxMessageBytes),
    maxMessageValues: Math.min(limits.maxMessageValues, DATA_LIMITS.maxMessageValues),
  })
  if ('reason' in cell) return withoutData(fields, cell)
  // Use a copy of `data`, because the original may change before it is sent.
  const whole = { ...fields, data: codec.decode(cell) }
  // Encode again: inside the error, `data` is nested one level deeper, which may exceed the depth
  // limit.
  const nested = codec.tryEncode(whole, DEFAULT_LIMITS)
  return 'reason' in nested ? withoutData(fields, nested) : whole
}

function withoutData(fields: ReplyError, { reason, detail }: Unsendable): ReplyError {
  const why = reason === 'not-encodable' ? carried(detail) : 'it is too large'
  return { ...fields, message: `${fields.message} (the data of this error was not sent: ${why})` }
}

/**
 * Returns the `REMOTE_ERROR` that a caller gets when a handler fails. A plain envelope has no
 * `service`.
 */
export function remoteError(pid: Pid, cause: ReplyError, service?: ServiceId): ClusterError {
  const { code, message } = cause
  const call =
    service === undefined || isLibraryCall(service.name) ? '' : `${quoteService(service)} failed: `
  const text = `${call}peer ${pid} replied with the error ${code}: ${message}`
  return new ClusterError('REMOTE_ERROR', text, { cause })
}

/**
 * Returns the error that the innermost handler has thrown, however many handlers have passed it on.
 * The result is undefined for anything but a `REMOTE_ERROR`. `data` is not checked, so parse it
 * with your schema.
 *
 *     if (originalError(error)?.code === 'OUT_OF_STOCK') showAlternatives()
 */
export function originalError(
  error: unknown,
):
  | { readonly code: string | number; readonly message: string; readonly data?: unknown }
  | undefined {
  if (!isClusterError(error, 'REMOTE_ERROR') || !isReplyError(error.cause)) return undefined
  const { data, cause } = error.cause
  const { code, message } = cause ?? error.cause
  return { code, message, ...(data !== undefined && { data }) }
}

function originOf(passed: ReplyError): ReplyError['cause'] {
  const { code, message } = passed.cause ?? passed
  return { code: typeof code === 'string' ? carried(code) : code, message: carried(message) }
}

function numberedOf(error: unknown, message: string): ReplyError['cause'] {
  const code = propertyOf(error, 'code')
  return typeof code === 'number' && Number.isFinite(code) ? { code, message } : undefined
}

/** Reads a property of a thrown value, which may be null or have getters that throw. */
function propertyOf(value: unknown, name: string): unknown {
  try {
    return (value as Readonly<Record<string, unknown>>)[name]
  } catch {
    return undefined
  }
}

function carried(text: string): string {
  return text.slice(0, TEXT_LENGTH_MAX).toWellFormed()
}
